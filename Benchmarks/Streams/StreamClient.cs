using AspireRedis.Coordination;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Streams;

/// <summary>
/// Represents a client process with a producer and consumer groups, with the same connection settings as the shop's services.
/// </summary>
internal sealed class StreamClient : IAsyncDisposable
{
    /// <summary>Initializes a new instance that uses an existing deployment. Disposing the client also disposes the deployment.</summary>
    public StreamClient(RedisDeployment deployment)
    {
        Deployment = deployment;
        Producer = new StreamProducer(Deployment, TimeProvider.System);
    }

    public IDatabase Database => Deployment.Database;

    public RedisDeployment Deployment { get; }

    public StreamProducer Producer { get; }

    public static async Task<StreamClient> ConnectAsync(string connectionString)
        => new(await RedisDeployment.ConnectAsync(ConfigurationOptions.Parse(connectionString)));

    /// <summary>Consumes events with the library's default options until <paramref name="stopping"/> is cancelled.</summary>
    public Task ConsumeAsync(string key, string group, Action<BenchmarkEvent> handle, CancellationToken stopping)
        => new ConsumerGroup<BenchmarkEvent>(
            Deployment, BenchmarkEvent.Topic(key), new ConsumerGroupOptions<BenchmarkEvent> { Group = group }, new Handler(handle),
            TimeProvider.System, NullLogger<ConsumerGroup<BenchmarkEvent>>.Instance).RunAsync(stopping);

    public async ValueTask DisposeAsync() => await Deployment.DisposeAsync();

    private sealed class Handler(Action<BenchmarkEvent> handle) : IStreamHandler<BenchmarkEvent>
    {
        public Task<HandlerResult> HandleAsync(StreamMessage<BenchmarkEvent> message, CancellationToken cancellationToken)
        {
            handle(message.Value);
            return Task.FromResult(HandlerResult.Handled);
        }
    }
}
