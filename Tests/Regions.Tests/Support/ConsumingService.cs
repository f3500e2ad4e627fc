using System.Collections.Concurrent;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Regions.Tests.Support;

/// <summary>A service that appends events, handles events from all services, and writes to Redis for each event.</summary>
internal sealed class ConsumingService : IEventHandler<ConsumingService.Happened>, IAsyncDisposable
{
    private readonly RegionClient _client;
    private readonly ServiceProvider _services;
    private readonly Task _started;
    private TaskCompletionSource? _held;
    private int _next;

    public ConsumingService(RegionClient client, LogLines log)
    {
        _client = client;
        _services = new ServiceCollection().AddSingleton(client.Redis).AddSingleton(this)
            .AddSingleton(log.CreateLogger<Coordination.Queue.Consumer>())
            .AddRedisCoordinationCore().NamedAfterHost().Configure(options => options.Durability = Durability.Memory)
            .AddHandler<Happened, ConsumingService>("all", group => group.MinIdle = TimeSpan.FromSeconds(1))
            .Services.BuildServiceProvider();
        _started = _services.GetRequiredService<DeploymentRoot>().Consumers.StartAsync(default);
    }

    public ConcurrentQueue<int> Handled { get; } = [];

    /// <summary>Gets a source whose task completes when a handler is waiting for <see cref="Release"/>.</summary>
    public TaskCompletionSource Waiting { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Makes all further handlers wait before they write.</summary>
    public void Hold() => _held = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);

    public void Release() => _held!.TrySetResult();

    public async Task AppendAsync(int count)
    {
        for (var i = 0; i < count; i++)
        {
            await _services.GetRequiredService<IEventPublisher>().PublishAsync(new Happened(_next++));
        }
    }

    public async Task HandleAsync(Happened message, EventContext context, CancellationToken cancellationToken)
    {
        if (_held is { } held)
        {
            Waiting.TrySetResult();
            await held.Task.WaitAsync(cancellationToken);
        }
        await _client.WriteAsync();
        Handled.Enqueue(message.Number);
    }

    public async ValueTask DisposeAsync()
    {
        await _started;
        await _services.GetRequiredService<DeploymentRoot>().Consumers.StopAsync(default);
        await _services.DisposeAsync();
    }

    [RedisName("happened")]
    internal sealed record Happened(int Number);
}
