namespace AspireRedis.Coordination;

/// <summary>The end of a timeout that starts now.</summary>
internal readonly struct Deadline(TimeProvider clock, TimeSpan timeout)
{
    private readonly long _start = clock.GetTimestamp();

    public TimeSpan Timeout => timeout;

    /// <summary>Gets the time that is left; zero after the deadline.</summary>
    public TimeSpan Remaining
    {
        get
        {
            var remaining = timeout - clock.GetElapsedTime(_start);
            return remaining > TimeSpan.Zero ? remaining : TimeSpan.Zero;
        }
    }

    public bool HasPassed => Remaining == TimeSpan.Zero;

    /// <summary>Shortens a delay so that it ends at the deadline, and rounds it up to the resolution of timers.</summary>
    public TimeSpan Limit(TimeSpan delay)
    {
        var milliseconds = Math.Min(delay.TotalMilliseconds, Remaining.TotalMilliseconds);
        return TimeSpan.FromMilliseconds(Math.Ceiling(milliseconds));
    }
}
