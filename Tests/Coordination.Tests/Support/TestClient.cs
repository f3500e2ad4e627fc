using System.Globalization;
using System.Text.RegularExpressions;
using AspireRedis.Coordination.RateLimiting;
using AspireRedis.Testing;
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

    private readonly TimeProvider _clock;

    private TestClient(RedisDeployment deployment, TimeProvider clock)
    {
        _clock = clock;
        Deployment = deployment;
        Leases = new RedisLeaseProvider(Deployment, clock, NullLogger<RedisLeaseProvider>.Instance);
        Writer = CreateWriter();
        Commands = CreateCommands(Writer);
        SharedLeases = new SharedLeaseProvider(Deployment, clock, NullLogger<SharedLeaseProvider>.Instance);
        Semaphores = new SemaphoreProvider(Deployment, clock, NullLogger<SemaphoreProvider>.Instance);
        Limiters = new RedisRateLimiters(Deployment, clock);
        Producer = new StreamProducer(Deployment, clock);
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

    public StreamProducer Producer { get; }

    /// <summary>Connects to a single server, a Sentinel deployment or a cluster, depending on the connection string.</summary>
    public static async Task<TestClient> ConnectAsync(
        string connectionString, TimeProvider? clock = null, Action<ConfigurationOptions>? configure = null, ILoggerFactory? loggers = null)
    {
        var isCluster = RedisConnectionString.IsOfCluster(connectionString, out _, out var forcesFailover);
        var options = RedisConnectionString.Parse(connectionString);
        options.AsyncTimeout = connectionString.Contains("asyncTimeout", StringComparison.Ordinal) ? options.AsyncTimeout : PatientTimeout;
        configure?.Invoke(options);
        var deployment = isCluster ? await RedisDeployment.ConnectClusterAsync(options, loggers, forcesFailover)
            : await RedisDeployment.ConnectAsync(options, loggers);
        // On a busy machine, the client may report a timeout before a node has answered, and connect a moment later.
        await Task.WhenAny(deployment.Connected, Task.Delay(TimeSpan.FromSeconds(10)));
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
        => new RedisCommands(Deployment, writer, new DefaultDurability(Deployment, Durability.Memory), Leases);

    public ConsumerGroup<T> CreateGroup<T>(
        StreamTopic<T> topic, ConsumerGroupOptions<T> options, IStreamHandler<T> handler, DurableWriter? writer = null)
        where T : class
        => new(Deployment, topic, options, handler, _clock, NullLogger<ConsumerGroup<T>>.Instance, writer);

    public async ValueTask DisposeAsync()
    {
        await Writer.DisposeAsync();
        await Deployment.DisposeAsync();
    }
}
