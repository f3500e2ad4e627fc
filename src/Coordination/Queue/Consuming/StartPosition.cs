using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>The position in a stream from which a group starts to read.</summary>
public readonly record struct StartPosition
{
    private readonly string? _after;

    private StartPosition(string after) => _after = after;

    /// <summary>Gets the position before the oldest entry in the stream.</summary>
    public static StartPosition Beginning => default;

    /// <summary>Gets the position after the newest entry. The group then receives only entries that are appended from now on.</summary>
    public static StartPosition End => new("$");

    /// <summary>Gets the id after which the group starts to read, in the format of <c>XGROUP CREATE</c>.</summary>
    public string AfterId => _after ?? "0-0";

    /// <summary>
    /// Returns the position of the first entry that was appended at <paramref name="time"/> or later, by the server's clock.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException">The time is before 1970.</exception>
    public static StartPosition At(DateTimeOffset time)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(time, DateTimeOffset.UnixEpoch);
        return Before((ulong)time.ToUnixTimeMilliseconds(), 0);
    }

    /// <summary>
    /// Returns the position of an entry, which the group then receives first. If the entry no longer exists, the group starts with the
    /// next one.
    /// </summary>
    /// <exception cref="ArgumentException"><paramref name="entryId"/> is not an entry id.</exception>
    public static StartPosition From(string entryId)
    {
        var (ms, sequence) = StreamEntryId.Parse(entryId);
        return Before(ms, sequence);
    }

    /// <summary>Returns the position after an entry.</summary>
    /// <exception cref="ArgumentException"><paramref name="entryId"/> is not an entry id.</exception>
    public static StartPosition After(string entryId) => new(StreamEntryId.Normalise(entryId));

    /// <inheritdoc/>
    public override string ToString() => AfterId;

    private static StartPosition Before(ulong ms, ulong sequence)
    {
        return (ms, sequence) switch
        {
            (0, 0) => Beginning,
            (_, 0) => new(string.Create(CultureInfo.InvariantCulture, $"{ms - 1}-{ulong.MaxValue}")),
            _ => new(string.Create(CultureInfo.InvariantCulture, $"{ms}-{sequence - 1}")),
        };
    }
}
