using AspireRedis.Coordination.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>
/// Subscribes a handler for the lifetime of the host. Each call gets the handler from a new service scope.
/// </summary>
internal sealed class ChannelHandlerService<T, THandler>(
    RegionRole region,
    ChannelType channel,
    IChannels channels,
    IServiceScopeFactory scopes,
    TimeProvider clock,
    ILogger<THandler> logger)
    : BackgroundService, IChannelHandler<T>
    where T : class
    where THandler : IChannelHandler<T>
{
    private static readonly TimeSpan s_retryInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_startTimeout = TimeSpan.FromSeconds(2);

    private readonly SemaphoreSlim _oneAtATime = new(1);
    private readonly TaskCompletionSource _attempted = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private bool _hasFailed;

    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        await base.StartAsync(cancellationToken).ConfigureAwait(false);

        // Wait briefly, so that the handler receives the messages that follow the start.
        var timeout = region.IsDisconnected ? TimeSpan.Zero : s_startTimeout;
        await _attempted.Task.WaitAsync(timeout, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _attempted.TrySetResult();
    }

    public Task HandleAsync(T message, CancellationToken cancellationToken)
        => CallInScopeAsync(handler => handler.HandleAsync(message, cancellationToken));

    public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken)
        => CallInScopeAsync(handler => handler.HandleGapAsync(gap, cancellationToken));

    protected override Task ExecuteAsync(CancellationToken stoppingToken)
        => Loop.KeepRunningAsync(s_retryInterval, clock, () => SubscribeAsync(stoppingToken), OnFailed, stoppingToken);

    private async Task SubscribeAsync(CancellationToken stopping)
    {
        channel.BusySince.TryAdd(this, clock.GetUtcNow());
        var subscription = await channels.SubscribeAsync(this, stopping).ConfigureAwait(false);
        await using var disposal = subscription.ConfigureAwait(false);

        var isLate = !_attempted.TrySetResult();
        if (isLate)
        {
            await HandleGapAsync(new ChannelGap(ChannelGapReason.Interrupted, 0), stopping).ConfigureAwait(false);
        }

        channel.BusySince.TryRemove(this, out _);
        await Task.Delay(Timeout.Infinite, stopping).ConfigureAwait(false);
    }

    private void OnFailed(Exception failure)
    {
        _attempted.TrySetResult();
        logger.Log(
            _hasFailed ? LogLevel.Debug : LogLevel.Warning,
            "The handler for {MessageType} is not subscribed yet, and keeps trying: {Reason}",
            typeof(T).Name,
            failure.Message);
        _hasFailed = true;
    }

    private async Task CallInScopeAsync(Func<THandler, Task> callAsync)
    {
        var scope = scopes.CreateAsyncScope();
        await using var disposal = scope.ConfigureAwait(false);

        // The gap after a late subscription comes from another task than the messages, but the handler expects one call
        // at a time.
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
