namespace AspireRedis.Coordination.Common;

/// <summary>Keeps the highest value for a period, so that a short peak stays visible. Not safe for concurrent use.</summary>
internal sealed class RecentPeak(TimeSpan period)
{
    private long _expiresAt;

    public long Value { get; private set; }

    /// <summary>Gets the name that was recorded together with <see cref="Value"/>.</summary>
    public string? Name { get; private set; }

    public void Record(long value, string? name = null)
    {
        var now = Environment.TickCount64;
        if (value >= Value || now > _expiresAt)
        {
            Value = value;
            Name = name;
            _expiresAt = now + (long)period.TotalMilliseconds;
        }
    }
}
