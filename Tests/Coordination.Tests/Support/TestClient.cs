using System.Globalization;
using System.Text.Json;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using AspireRedis.Puppet.StreamWorkers;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Represents a client process, with its own connection and coordination services.</summary>
internal sealed class TestClient : IAsyncDisposable
{
    // On a busy machine, a command or a connection can take longer than the default timeout of 5 s.
    private const int PatientTimeout = 15_000;

    private readonly RedisStorage _storage;

    public TestClient(RedisDeployment deployment, TimeProvider clock)
    {
        Clock = clock;
        Deployment = deployment;
        Defaults = new DefaultDurability(Deployment, Durability.Memory);
        Writer = CreateWriter();
        var leaseWriter = new LeaseWriter(Writer, new DefaultDurability(Deployment));
        Leases = new RedisLeaseProvider(Deployment, leaseWriter, clock, NullLogger<RedisLeaseProvider>.Instance);
        Commands = CreateCommands(Writer);
        SharedLeases = new SharedLeaseProvider(Deployment, leaseWriter, clock, NullLogger<SharedLeaseProvider>.Instance);
        Semaphores = new SemaphoreProvider(Deployment, leaseWriter, clock, NullLogger<SemaphoreProvider>.Instance);
        Limiters = new RedisRateLimiters(Deployment, clock);
        _storage = new RedisStorage(Deployment, Writer, Defaults);
    }

    public IConnectionMultiplexer Connection => Deployment.Connection;

    /// <summary>Gets direct access to Redis for tests. In a cluster, each command goes to the shard of its key.</summary>
    public IDatabase Database => Deployment.IsCluster ? RoutedDatabase.Of(Deployment) : Connection.GetDatabase();

    public RedisDeployment Deployment { get; }

    public RedisPrimary Shard => Deployment.Primaries[0];

    public RedisLeaseProvider Leases { get; }

    public DurableWriter Writer { get; }

    public IRedisCommands Commands { get; }

    public SharedLeaseProvider SharedLeases { get; }

    public SemaphoreProvider Semaphores { get; }

    public RedisRateLimiters Limiters { get; }

    public TimeProvider Clock { get; }

    public DefaultDurability Defaults { get; }

    /// <summary>Gets the consumer groups of streams without partitions.</summary>
    public IConsumerGroups Groups => GroupsOf(new TestTopic<Numbered>(null));

    /// <summary>Gets the dead letters of streams without partitions.</summary>
    public IDeadLetters DeadLetters => DeadLettersOf(new TestTopic<Numbered>(null));

    /// <summary>Connects to a single server, a Sentinel deployment or a cluster, depending on the connection string.</summary>
    public static async Task<TestClient> ConnectAsync(
        string connectionString, TimeProvider? clock = null, Action<ConfigurationOptions>? configure = null, ILoggerFactory? loggers = null)
    {
        var isCluster = RedisConnectionString.IsOfCluster(connectionString, out _);
        var options = RedisConnectionString.Parse(connectionString);
        options.AsyncTimeout = connectionString.Contains("asyncTimeout", StringComparison.Ordinal) ? options.AsyncTimeout : PatientTimeout;
        configure?.Invoke(options);
        var deployment = await RedisDeployment.OpenAndWaitAsync(options, loggers, guard: null, isCluster);
        // On a busy machine, the client may report a timeout before a node has answered, and connect a moment later.
        await Record.ExceptionAsync(() => deployment.Connected.WaitAsync(TimeSpan.FromSeconds(10)));
        return new TestClient(deployment, clock ?? TimeProvider.System);
    }

    /// <summary>Returns the number of waiters for an exclusive lease.</summary>
    public Task<long> QueuedAsync(string resource) => Database.SortedSetLengthAsync(LeaseKeys.Of(resource).Queue);

    /// <summary>Waits until a lease has the given number of waiters.</summary>
    public Task UntilQueuedAsync(string resource, int count)
        => Eventually.TrueAsync(async () => await QueuedAsync(resource) == count, $"{count} waiters are in the queue");

    /// <summary>Returns how many times the server has run a command since its statistics were reset.</summary>
    public async Task<int> CallsAsync(string command)
    {
        var statistics = (string)(await Database.ExecuteAsync("INFO", "commandstats"))!;
        var calls = Regex.Match(statistics, $"cmdstat_{command}:calls=([0-9]+)");
        // The server omits commands that it has not run since the reset.
        return calls.Success ? int.Parse(calls.Groups[1].Value, CultureInfo.InvariantCulture) : 0;
    }

    /// <summary>Creates a writer. The default timeouts are long enough for replicas on a busy machine.</summary>
    public DurableWriter CreateWriter(DurableWriterOptions? options = null)
        => new(Deployment, Options.Create(options ?? new() { AcknowledgeTimeout = Eventually.DefaultBound }));

    public IRedisCommands CreateCommands(DurableWriter writer)
        => new RedisCommands(Deployment, writer, Defaults, Leases);

    public IConsumerGroups GroupsOf(TestTopic<Numbered> topic)
        => new RedisConsumerGroups(
            Deployment, topic.Types, Commands, new InstanceReports(Deployment).CountConsumersAsync);

    public IDeadLetters DeadLettersOf(TestTopic<Numbered> topic) => new RedisDeadLetters(Deployment, topic.Types, Commands);

    public RedisStore MarksOf<T>(TestTopic<T> topic)
        where T : class
        => (RedisStore)StoreOf(topic);

    /// <summary>Returns a store for the events of a topic, and for <see cref="Progress"/> records in its partitions.</summary>
    public IRedisStore StoreOf<T>(TestTopic<T> topic)
        where T : class
    {
        var progress = new RecordDeclaration { Name = Progress.NameOf(topic.Name), Partitions = topic.Partitions };
        var json = JsonSerializerOptions.Web;
        var declared = new Dictionary<Type, RecordDeclaration> { [typeof(Progress)] = progress };
        return new RedisStore(
            _storage, Leases, new RecordTypes(declared, DeploymentTypes.PolicyOf, json), topic.Types,
            new ChannelTypes(new Dictionary<Type, RedisChannelOptions>(), json), extensions: [], Clock, NullLogger.Instance)
        {
            Service = new ServiceName("tests", IsMissing: false),
            SharedNames = new HashSet<string>(),
        };
    }

    public IEventPublisher EventsOf<T>(TestTopic<T> topic)
        where T : class
        => new EventPublisher(StoreOf(topic));

    public Task PublishAsync<T>(TestTopic<T> topic, T value, string? eventId = null)
        where T : class
        => EventsOf(topic).PublishAsync(value, new PublishOptions { EventId = eventId });

    /// <summary>Publishes events in order, with one transaction for each partition.</summary>
    public Task PublishAsync<T>(TestTopic<T> topic, IEnumerable<T> values)
        where T : class
        => Task.WhenAll(values.GroupBy(value => topic.Type.PartOf(topic.Type.PartitionKeyOf(value))).Select(
            ofPart => StoreOf(topic).WriteAsync(tx => ofPart.ToList().ForEach(value => tx.Publish(value)))));

    public async ValueTask DisposeAsync()
    {
        await Writer.DisposeAsync();
        await Deployment.DisposeAsync();
    }
}
