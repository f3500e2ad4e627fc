using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>The parts of a deployment that depend on where its data is: in Redis or, in tests, in memory.</summary>
internal interface IBackend
{
    bool IsInMemory { get; }

    RegionRole Region { get; }

    IStorage Storage { get; }

    IJobClock JobClock { get; }

    ILeaseProvider Leases { get; }

    ISharedLeaseProvider SharedLeases { get; }

    ISemaphoreProvider Semaphores { get; }

    ILeaseInspector LeaseInspector { get; }

    IDeploymentInspector Inspector { get; }

    IRateLimiters RateLimiters { get; }

    IChannels Channels { get; }

    IBackendGroups ConsumerGroups { get; }

    IGroupDirectory GroupDirectory { get; }

    IDeadLetters DeadLetters { get; }

    /// <summary>Returns the running instances of all services; null while some may be missing.</summary>
    Task<List<RecordWriter>?> ListWritersAsync(CancellationToken cancellationToken);

    /// <summary>Returns a recent state of a group, which may lack the number of its consumers; null if it does not exist.</summary>
    Task<ConsumerGroupStatus?> SampleGroupAsync(EventStream stream, string group, CancellationToken cancellationToken);

    /// <summary>Does the same as <see cref="SampleGroupAsync"/> for several groups, and omits those that do not exist.</summary>
    Task<IReadOnlyList<ConsumerGroupStatus>> SampleGroupsAsync(
        EventStream stream,
        IReadOnlyCollection<string> groups,
        CancellationToken cancellationToken);

    IEventQueue CreateQueue(GroupContext group);
}
