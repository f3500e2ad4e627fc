namespace AspireRedis.Coordination.Queue;

/// <summary>One consumer's access to the waiting events of its group, in Redis or in memory.</summary>
/// <remarks>
/// The queue hands out events in order for each ordering key and in turns for each tenant, across all instances.
/// </remarks>
internal interface IEventQueue
{
    /// <summary>Prepares the group before the host starts, so that it misses no event that the host publishes.</summary>
    /// <exception cref="PartitionException">The stored stream is partitioned differently.</exception>
    Task CreateAsync(CancellationToken cancellationToken);

    /// <summary>Reports the number of each partition that may have new work, until the consumer has stopped.</summary>
    Task WatchAsync(Action<int> wake, CancellationToken stopped);

    /// <summary>Settles finished events, and gets new ones. Only one call for each partition may run at a time.</summary>
    /// <remarks>A call that fails may still have taken effect. The next one must then be a heartbeat.</remarks>
    /// <exception cref="PartitionException">The stored stream is partitioned differently.</exception>
    Task<ExchangeReply> ExchangeAsync(ExchangeRequest request, CancellationToken cancellationToken);
}

/// <summary>A consumer's call to the queue.</summary>
/// <param name="Partition">The number of the partition.</param>
/// <param name="Reports">The progress of the consumer's runs. A report may be sent several times.</param>
/// <param name="Workers">The maximum number of new runs.</param>
/// <param name="RunLength">The maximum number of events in a new run.</param>
/// <param name="Held">
/// For a heartbeat, the ids of the runs that the consumer keeps; otherwise, null. The queue then takes back the
/// consumer's other runs, and those of silent consumers.
/// </param>
/// <param name="IsStopping">true if the consumer only finishes its runs.</param>
internal sealed record ExchangeRequest(
    int Partition,
    IReadOnlyList<RunReport> Reports,
    int Workers,
    int RunLength,
    IReadOnlyList<string>? Held,
    bool IsStopping)
{
    /// <summary>Gets a value indicating whether this is a heartbeat of a consumer that holds and reports no run.</summary>
    public bool IsIdle => Held is [] && Reports.Count == 0;
}

/// <summary>The reply of the queue.</summary>
/// <param name="Runs">The new runs.</param>
/// <param name="Lost">The ids of the runs that no longer belong to the consumer.</param>
/// <param name="HasMore">true if more runs could start now.</param>
internal sealed record ExchangeReply(IReadOnlyList<EventRun> Runs, IReadOnlyList<string> Lost, bool HasMore)
{
    /// <summary>Gets a value indicating whether the group has no backlog, so that the batch delay applies.</summary>
    public bool HasCaughtUp { get; init; }

    /// <summary>Gets a value indicating whether no event of the group is running or waiting, in any instance.</summary>
    public bool IsIdle { get; init; }

    /// <summary>Gets the time until a timer or a retry is due, or a tenant's wait ends; null if nothing waits.</summary>
    public TimeSpan? NextDue { get; init; }

    /// <summary>Gets the formats of events that an instance could not read.</summary>
    public IReadOnlyList<UnreadableEvents> Unreadable { get; init; } = [];

    /// <summary>Gets the ids of the consumer's runs whose group or tenant is paused. Only a heartbeat returns them.</summary>
    public IReadOnlyList<string> Paused { get; init; } = [];

    /// <summary>Gets the ids of the entries whose dead letters could not be stored. They are delivered again.</summary>
    public IReadOnlyList<string> Refused { get; init; } = [];
}

/// <summary>The events of one format that wait for an instance that can read them.</summary>
/// <param name="Format">The format.</param>
/// <param name="Count">The number of events.</param>
/// <param name="IsExpired">true if the wait is over, so that such events become dead letters.</param>
internal sealed record UnreadableEvents(EventFormat Format, long Count, bool IsExpired);
