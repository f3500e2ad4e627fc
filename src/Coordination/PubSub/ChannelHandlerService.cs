using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Subscribes a handler for the lifetime of the host. Each call gets the handler from a new service scope.</summary>
internal sealed class ChannelHandlerService<T, THandler>(
    RegionRole region, IChannels channels, IServiceScopeFactory scopes, TimeProvider clock, ILogger<THandler> logger)
    : BackgroundService, IChannelHandler<T>
    where T : class
    where THandler : IChannelHandler<T>
{
    private static readonly TimeSpan s_retryInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_startupWait = TimeSpan.FromSeconds(2);

    private readonly SemaphoreSlim _oneAtATime = new(1);
    private readonly TaskCompletionSource _attempted = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        await base.StartAsync(cancellationToken).ConfigureAwait(false);
        // Wait briefly, so that the handler receives the messages that follow the start.
        await _attempted.Task.WaitAsync(region.IsDisconnected ? TimeSpan.Zero : s_startupWait, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _attempted.TrySetResult();
    }

    public Task HandleAsync(T message, CancellationToken cancellationToken)
        => InScopeAsync(handler => handler.HandleAsync(message, cancellationToken));

    public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken)
        => InScopeAsync(handler => handler.HandleGapAsync(gap, cancellationToken));

    protected override Task ExecuteAsync(CancellationToken stoppingToken)
    {
        var level = LogLevel.Warning;
        return Loop.KeepRunningAsync(s_retryInterval, clock, async () =>
        {
            var subscription = await channels.SubscribeAsync(this, stoppingToken).ConfigureAwait(false);
            await using var disposal = subscription.ConfigureAwait(false);
            if (!_attempted.TrySetResult())
            {
                await HandleGapAsync(new ChannelGap(ChannelGapReason.Interrupted, 0), stoppingToken).ConfigureAwait(false);
            }
            await Task.Delay(Timeout.Infinite, stoppingToken).ConfigureAwait(false);
        }, e =>
        {
            _attempted.TrySetResult();
            logger.Log(level, "The handler for {MessageType} is not subscribed yet, and keeps trying: {Reason}", typeof(T).Name, e.Message);
            level = LogLevel.Debug;
        }, stoppingToken);
    }

    private async Task InScopeAsync(Func<THandler, Task> callAsync)
    {
        var scope = scopes.CreateAsyncScope();
        await using var disposal = scope.ConfigureAwait(false);
        // The gap after a late subscription comes from another task than the messages, but the handler expects one call at a time.
        await _oneAtATime.WaitAsync().ConfigureAwait(false);
        try
        {
            await callAsync(scope.ServiceProvider.GetRequiredService<THandler>()).ConfigureAwait(false);
        }
        finally
        {
            _oneAtATime.Release();
        }
    }
}
