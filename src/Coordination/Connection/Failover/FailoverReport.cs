namespace AspireRedis.Coordination;

/// <summary>Describes a failover or a planned switchover, as observed by this instance. Immutable.</summary>
/// <param name="From">The old primary, as <c>host:port</c>.</param>
/// <param name="To">The new primary, as <c>host:port</c>.</param>
/// <param name="IsPlanned">true for a planned switchover; false for a failover.</param>
/// <param name="At">The time at which this instance switched to the new primary, according to its own clock.</param>
/// <param name="IsOver">true if the failover has ended and <paramref name="Blackout"/> is final.</param>
/// <param name="Blackout">
/// The time during which commands from this instance failed or were delayed. It starts with the first affected command,
/// and ends with the first command that succeeds on the new primary. null if no command was affected, or while
/// <paramref name="IsOver"/> is false.
/// </param>
public sealed record FailoverReport(
    string From,
    string To,
    bool IsPlanned,
    DateTimeOffset At,
    bool IsOver,
    TimeSpan? Blackout);
