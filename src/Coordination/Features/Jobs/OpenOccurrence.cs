namespace AspireRedis.Coordination;

/// <summary>An occurrence that is running, or that waits for its next attempt.</summary>
internal sealed class OpenOccurrence
{
    public DateTimeOffset Occurrence { get; set; }

    public bool IsRequested { get; set; }

    public bool IsCancelled { get; set; }

    /// <summary>Gets or sets the fencing token of the running attempt; 0 between two attempts.</summary>
    public long Token { get; set; }

    public DateTimeOffset StartedAt { get; set; }

    /// <summary>Gets or sets the time by which the queue should start the next attempt; null while an attempt is running.</summary>
    public DateTimeOffset? RetryAt { get; set; }

    public int Interruptions { get; set; }
}
