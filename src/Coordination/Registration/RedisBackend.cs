using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace AspireRedis.Coordination;

/// <summary>Creates and owns the parts of a deployment that send commands to Redis.</summary>
internal sealed class RedisBackend : IBackend, IAsyncDisposable
{
    private readonly RedisLeaseProvider _leases;
    private readonly SharedLeaseProvider _sharedLeases;
    private readonly SemaphoreProvider _semaphores;
    private readonly RedisRateLimiters _rateLimiters;

    public RedisBackend(
        DeploymentId id,
        RedisDeployment deployment,
        DeploymentTypes types,
        IOptions<DurableWriterOptions> writerOptions,
        TimeProvider clock,
        ILoggerFactory loggers)
    {
        var audit = new ReceiptAudit(deployment, id.ServiceKey, clock, loggers.CreateSafeLogger<ReceiptAudit>());
        Writer = new DurableWriter(deployment, writerOptions) { Audit = audit };
        Durability = new DefaultDurability(deployment, types.Options.Durability) { LeavesNoMark = types.Options.Release.IsTool };
        var leaseWriter = new LeaseWriter(Writer, Durability);
        _leases = new RedisLeaseProvider(deployment, leaseWriter, clock, loggers.CreateSafeLogger<RedisLeaseProvider>());
        _sharedLeases = new SharedLeaseProvider(deployment, leaseWriter, clock, loggers.CreateSafeLogger<SharedLeaseProvider>());
        _semaphores = new SemaphoreProvider(deployment, leaseWriter, clock, loggers.CreateSafeLogger<SemaphoreProvider>());
        _rateLimiters = new RedisRateLimiters(deployment, clock, loggers.CreateSafeLogger<RedisRateLimiters>());

        if (deployment.ChannelPrefix.Length == 0)
        {
            types.Channels.Database = deployment.Topology.Any.Options.DefaultDatabase ?? 0;
        }

        Deployment = deployment;
        Instances = new InstanceReports(deployment);
        Region = new RegionRole(deployment);
        Storage = new RedisStorage(deployment, Writer, Durability);
        JobClock = new RedisJobClock(deployment);
        LeaseInspector = new LeaseInspector(deployment, Instances.CountWaitersAsync);
        Inspector = new DeploymentInspector(deployment);
        Channels = new RedisChannels(deployment, types.Channels, clock, loggers.CreateSafeLogger<RedisChannels>());
        Commands = new RedisCommands(deployment, Writer, Durability, _leases);
        GroupMonitor = new GroupMonitor(deployment, loggers.CreateSafeLogger<GroupMonitor>());
        ConsumerGroups = CreateConsumerGroups(types.Events);
        GroupDirectory = new RedisGroupDirectory(deployment, Instances);
        DeadLetters = CreateDeadLetters(types.Events);
    }

    public RedisDeployment Deployment { get; }

    public DurableWriter Writer { get; }

    public DefaultDurability Durability { get; }

    public IRedisCommands Commands { get; }

    public ServerReadings Readings { get; } = new();

    public InstanceReports Instances { get; }

    public GroupMonitor GroupMonitor { get; }

    public bool IsInMemory => false;

    public RegionRole Region { get; }

    public IStorage Storage { get; }

    public IJobClock JobClock { get; }

    public ILeaseProvider Leases => _leases;

    public ISharedLeaseProvider SharedLeases => _sharedLeases;

    public ISemaphoreProvider Semaphores => _semaphores;

    public ILeaseInspector LeaseInspector { get; }

    public IDeploymentInspector Inspector { get; }

    public IRateLimiters RateLimiters => _rateLimiters;

    public IChannels Channels { get; }

    public IBackendGroups ConsumerGroups { get; }

    public IGroupDirectory GroupDirectory { get; }

    public IDeadLetters DeadLetters { get; }

    public RedisConsumerGroups CreateConsumerGroups(EventTypes events)
        => new(Deployment, events, Commands, Instances.CountConsumersAsync);

    public RedisDeadLetters CreateDeadLetters(EventTypes events) => new(Deployment, events, Commands);

    public IEventQueue CreateQueue(GroupContext group) => new RedisQueue(group, Deployment, Writer, Durability, _rateLimiters);

    public async Task<ConsumerGroupStatus?> SampleGroupAsync(EventStream stream, string group, CancellationToken cancellationToken)
    {
        var statuses = await SampleGroupsAsync(stream, [group], cancellationToken).ConfigureAwait(false);
        return statuses.SingleOrDefault();
    }

    public async Task<IReadOnlyList<ConsumerGroupStatus>> SampleGroupsAsync(
        EventStream stream,
        IReadOnlyCollection<string> groups,
        CancellationToken cancellationToken)
    {
        var statuses = await GroupMonitor.SampleAsync(stream, cancellationToken).ConfigureAwait(false);
        return [.. statuses.Where(status => groups.Contains(status.Group))];
    }

    public async Task<List<RecordWriter>?> ListWritersAsync(CancellationToken cancellationToken)
    {
        var running = await Instances.ListRunningAsync(cancellationToken).AsReadAsync().ConfigureAwait(false);
        return running?.ConvertAll(report => new RecordWriter(report.Service, report.Process, report.RecordChanges));
    }

    public async ValueTask DisposeAsync()
    {
        await GroupMonitor.DisposeAsync().ConfigureAwait(false);
        await _rateLimiters.DisposeAsync().ConfigureAwait(false);
        await _semaphores.DisposeAsync().ConfigureAwait(false);
        await _sharedLeases.DisposeAsync().ConfigureAwait(false);
        await _leases.DisposeAsync().ConfigureAwait(false);
        await Writer.DisposeAsync().ConfigureAwait(false);
    }
}
