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
    internal string AfterId => _after ?? "0-0";

    /// <summary>
    /// Returns the position of the first entry that was appended at <paramref name="time"/> or later, by the server's clock.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException">The time is before 1970.</exception>
    public static StartPosition At(DateTimeOffset time)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(time, DateTimeOffset.UnixEpoch);
        var before = time.ToUnixTimeMilliseconds() - 1;
        return before < 0 ? Beginning : new($"{before}-{ulong.MaxValue}");
    }

    /// <inheritdoc/>
    public override string ToString() => AfterId;
}
