namespace AspireRedis.Coordination;

/// <summary>The state of a consumer group.</summary>
/// <remarks>If the stream has several partitions, each count of events is their sum. Each other value is the highest among them.</remarks>
/// <param name="Stream">The name of the stream.</param>
/// <param name="Group">The name of the group.</param>
/// <param name="Lag">
/// The number of events that wait for their turn, including overdue scheduled events; null if Redis cannot determine
/// it, for example after entries were deleted.
/// </param>
/// <param name="Pending">The number of events that are running or wait for a retry.</param>
/// <param name="OldestPendingAge">
/// The age of the oldest unfinished event that the group has read, by the server's clock; null if there is none.
/// </param>
/// <param name="Consumers">
/// The number of running instances. It includes a crashed one for up to 20 s. For the group of another program, this is the
/// number of consumer names that Redis knows.
/// </param>
/// <param name="DeadLetters">The number of dead letters of the stream, for all groups.</param>
/// <param name="SilentFor">
/// The time for which events have waited without a call from any consumer; null if the lag is 0.
/// </param>
public sealed record ConsumerGroupStatus(
    string Stream,
    string Group,
    long? Lag,
    long Pending,
    TimeSpan? OldestPendingAge,
    long Consumers,
    long DeadLetters,
    TimeSpan? SilentFor)
{
    /// <summary>Gets a value indicating whether the group is paused.</summary>
    public bool IsPaused { get; init; }

    /// <summary>Gets the rest of a wait that a handler has begun with <see cref="RetryScope.Group"/>; null if there is none.</summary>
    /// <remarks><see cref="IConsumerGroups.ResumeAsync"/> ends the wait.</remarks>
    public TimeSpan? HeldFor { get; init; }

    /// <summary>Gets a value indicating whether another program has created the group, and this library has never read in it.</summary>
    /// <remarks>A pause has no effect on such a group, and it has neither retries nor dead letters.</remarks>
    public bool IsExternal { get; init; }

    /// <summary>Gets the number of entries that another client has deleted before the group had handled them.</summary>
    /// <remarks>
    /// The number can be too low until the group has caught up. It returns to 0 an hour after the last loss. It is always 0 for the group
    /// of another program.
    /// </remarks>
    public long LostEntries { get; init; }

    /// <summary>Gets the state that the dashboard and the page for operators show for these figures.</summary>
    public ConsumerGroupState State => GroupFindings.StateOf(this);

    /// <summary>Gets the time for which the group needs no instance. It is zero unless the library deletes the group by itself.</summary>
    internal TimeSpan RestPeriod { get; init; }

    /// <summary>Gets a value indicating whether a fairness key may be paused, or have unfinished events. Only Redis sets it.</summary>
    internal bool MayHaveTenants { get; init; }

    /// <summary>Gets the longest time for which a tenant is still held or paused; null if none is. Only Redis sets it.</summary>
    internal TimeSpan? LongestTenantWait { get; init; }

    internal bool MayRest => (SilentFor ?? TimeSpan.Zero) < RestPeriod;
}
