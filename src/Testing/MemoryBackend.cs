using AspireRedis.Coordination;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Testing;

/// <summary>Creates and owns the parts of a deployment that keep their data in memory.</summary>
/// <param name="state">The data, which several hosts can share.</param>
/// <param name="types">The registered types of records, events and channel messages.</param>
/// <param name="host">Returns the host. It is created after the backend, because it needs the jobs.</param>
/// <param name="loggers">The logger factory.</param>
internal sealed class MemoryBackend(
    MemoryState state,
    DeploymentTypes types,
    Func<MemoryHost> host,
    ILoggerFactory loggers) : IBackend, IDisposable
{
    private readonly MemoryLeaseProvider _leases = new(state, LeaseKind.Plain);
    private readonly MemoryLeaseProviders _sharedLeases = new(state);
    private readonly MemoryLeaseProviders _semaphores = new(state);
    private readonly MemoryConsumerGroups _groups = new(state, types.Events);

    public bool IsInMemory => true;

    public RegionRole Region { get; } = new(deployment: null);

    public IStorage Storage { get; } = new MemoryStorage(state, types.Records, types.Events, types.Options);

    public IJobClock JobClock { get; } = new MemoryJobClock(state);

    public ILeaseProvider Leases => _leases;

    public ISharedLeaseProvider SharedLeases => _sharedLeases;

    public ISemaphoreProvider Semaphores => _semaphores;

    public ILeaseInspector LeaseInspector { get; } = new MemoryLeaseInspector(state);

    public IDeploymentInspector Inspector { get; } = new MemoryDeploymentInspector();

    public IRateLimiters RateLimiters { get; } = new MemoryRateLimiters(state);

    public IChannels Channels { get; } = new MemoryChannels(state, types.Channels, loggers.CreateSafeLogger<RedisChannels>());

    public IBackendGroups ConsumerGroups => _groups;

    public IGroupDirectory GroupDirectory { get; } = new MemoryGroupDirectory(state);

    public IDeadLetters DeadLetters { get; } = new MemoryDeadLetters(state, types.Events);

    public Task<ConsumerGroupStatus?> SampleGroupAsync(EventStream stream, string group, CancellationToken cancellationToken)
        => ConsumerGroups.DescribeAsync(stream.Name, group, cancellationToken);

    public Task<IReadOnlyList<ConsumerGroupStatus>> SampleGroupsAsync(
        EventStream stream,
        IReadOnlyCollection<string> groups,
        CancellationToken cancellationToken)
        => _groups.DescribeAllAsync(stream.Name, groups, cancellationToken);

    public IEventQueue CreateQueue(GroupContext group)
    {
        group.OnBrokenRule = state.Settings.NoteBrokenRule;
        return new MemoryQueue(state, host(), group);
    }

    public Task<List<RecordWriter>?> ListWritersAsync(CancellationToken cancellationToken)
        => Task.FromResult<List<RecordWriter>?>(state.RunningHosts.ConvertAll(other => other.Migrations.DescribeInstance()));

    public void Dispose()
    {
        _semaphores.Dispose();
        _sharedLeases.Dispose();
        _leases.Dispose();
    }
}
