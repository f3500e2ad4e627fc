using System.Collections.Concurrent;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Streams;

/// <summary>Represents a client process that publishes and handles events. Each key must have a hash tag.</summary>
/// <param name="deployment">The deployment, which is disposed with the client.</param>
internal sealed class StreamClient(RedisDeployment deployment) : IAsyncDisposable
{
    private readonly ConcurrentDictionary<string, ServiceProvider> _publishers = new();

    public IDatabase Database => deployment.Database;

    public RedisDeployment Deployment => deployment;

    public static async Task<StreamClient> ConnectAsync(string connectionString)
        => new(await RedisDeployment.ConnectAsync(ConfigurationOptions.Parse(connectionString)));

    public IEventPublisher EventsOf(string key) => ServicesOf(key).GetRequiredService<IEventPublisher>();

    public IRedisStore StoreOf(string key) => ServicesOf(key).GetRequiredService<IRedisStore>();

    /// <summary>Runs a scoped handler with the library's default options until <paramref name="stopping"/> is cancelled.</summary>
    public async Task ConsumeAsync(string key, string group, Action<BenchmarkEvent> handle, CancellationToken stopping)
    {
        await using var services = Configure(key).AddHandler<BenchmarkEvent, Handler>(group).Services.AddSingleton(handle)
            .BuildServiceProvider();
        var consumers = services.GetRequiredService<DeploymentRoot>().Consumers;
        await consumers.StartAsync(stopping);
        await consumers.ExecuteTask!.WaitAsync(stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await consumers.StopAsync(CancellationToken.None);
        await consumers.ExecuteTask;
    }

    public ValueTask DisposeAsync() => deployment.DisposeAsync();

    private ServiceProvider ServicesOf(string key)
        => _publishers.GetOrAdd(key, static (key, client) => client.Configure(key).Services.BuildServiceProvider(), this);

    private RedisCoordinationBuilder Configure(string key) => new ServiceCollection().AddSingleton(deployment).AddRedisCoordinationCore()
        .NamedAfterHost()
        .ConfigureEvent<BenchmarkEvent>(events => events.Stream = key);

    private sealed class Handler(Action<BenchmarkEvent> handle) : IEventHandler<BenchmarkEvent>
    {
        public Task HandleAsync(BenchmarkEvent message, EventContext context, CancellationToken cancellationToken)
        {
            handle(message);
            return Task.CompletedTask;
        }
    }
}
