using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// The time at which a scheduled event is due. Pass a <see cref="DateTimeOffset"/> or, for a delay, a <see cref="TimeSpan"/>.
/// </summary>
/// <remarks>
/// Redis compares the time with its own clock, to the millisecond. If the time is in the past, the event is due immediately.
/// </remarks>
public readonly record struct DueTime
{
    private DueTime(long milliseconds, bool isDelay) => (Milliseconds, IsDelay) = (milliseconds, isDelay);

    /// <summary>Gets the delay or the Unix time, in milliseconds.</summary>
    internal long Milliseconds { get; }

    internal bool IsDelay { get; }

    /// <summary>Converts a delay.</summary>
    /// <param name="delay">The time from now.</param>
    public static implicit operator DueTime(TimeSpan delay) => new((long)Math.Ceiling(delay.TotalMilliseconds), isDelay: true);

    /// <summary>Converts a point in time.</summary>
    /// <param name="time">The time.</param>
    public static implicit operator DueTime(DateTimeOffset time) => new(time.ToUnixTimeMilliseconds(), isDelay: false);

    /// <summary>Returns the due time by the clock of this process; null if it is not between the years 1 and 9999.</summary>
    internal DateTimeOffset? At(TimeProvider clock)
    {
        var at = IsDelay ? clock.GetUtcNow().ToUnixTimeMilliseconds() + Milliseconds : Milliseconds;
        return at >= DateTimeOffset.MinValue.ToUnixTimeMilliseconds() && at <= DateTimeOffset.MaxValue.ToUnixTimeMilliseconds()
            ? DateTimeOffset.FromUnixTimeMilliseconds(at) : null;
    }
}

/// <summary>A scheduled event for your own Lua script. Dispose it after the script has run, to end the trace span.</summary>
/// <remarks>
/// The script must include <c>schedule</c> and call <c>schedule(KEYS, k, ARGV, a)</c>. <see cref="Keys"/> start at index <c>k</c> of
/// <c>KEYS</c>, and <see cref="Arguments"/> start at index <c>a</c> of <c>ARGV</c>.
/// </remarks>
public sealed class ScheduledEvent : IDisposable
{
    internal ScheduledEvent(StreamAppend append, DueTime due, string channelPrefix)
    {
        Append = append;
        Keys = [append.Stream, .. StreamKeys.ScheduleOf(append.Stream)];
        Arguments =
        [
            append.EventId, due.Milliseconds, due.IsDelay, channelPrefix + StreamKeys.ScheduleChannelOf(append.Stream), .. append.Packed,
        ];
    }

    /// <summary>Gets the keys that the script needs. They all have the stream's hash tag.</summary>
    public RedisKey[] Keys { get; }

    /// <summary>Gets the arguments that the script needs.</summary>
    public RedisValue[] Arguments { get; }

    internal StreamAppend Append { get; }

    /// <summary>Ends the trace span.</summary>
    public void Dispose() => Append.Dispose();
}
