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

    private readonly TaskCompletionSource _ready = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _attempted = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private IAsyncDisposable? _subscription;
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
        => CallWhenReadyAsync(handler => handler.HandleAsync(message, cancellationToken), cancellationToken);

    public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken)
        => CallWhenReadyAsync(handler => handler.HandleGapAsync(gap, cancellationToken), cancellationToken);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        await Loop.KeepRunningAsync(s_retryInterval, clock, () => SubscribeAsync(stoppingToken), OnFailed, stoppingToken)
            .ConfigureAwait(false);
        if (_subscription is not null)
        {
            await _subscription.DisposeAsync().ConfigureAwait(false);
        }
    }

    private async Task SubscribeAsync(CancellationToken stopping)
    {
        channel.BusySince.TryAdd(this, clock.GetUtcNow());
        _subscription ??= await channels.SubscribeAsync(this, stopping).ConfigureAwait(false);

        var isLate = !_attempted.TrySetResult();
        if (isLate)
        {
            // The subscription keeps its messages until this call has succeeded.
            var gap = new ChannelGap(ChannelGapReason.Interrupted, 0);
            await CallInScopeAsync(handler => handler.HandleGapAsync(gap, stopping)).ConfigureAwait(false);
        }

        _ready.SetResult();
        channel.BusySince.TryRemove(this, out _);
        await Task.Delay(Timeout.Infinite, stopping).ConfigureAwait(false);
    }

    private void OnFailed(Exception failure)
    {
        _attempted.TrySetResult();
        logger.Log(
            _hasFailed ? LogLevel.Debug : LogLevel.Warning,
            "The handler for {MessageType} receives no messages yet, and keeps trying: {Reason}",
            typeof(T).Name,
            failure.Message);
        _hasFailed = true;
    }

    private async Task CallWhenReadyAsync(Func<THandler, Task> callAsync, CancellationToken cancellationToken)
    {
        await _ready.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
        await CallInScopeAsync(callAsync).ConfigureAwait(false);
    }

    private async Task CallInScopeAsync(Func<THandler, Task> callAsync)
    {
        var scope = scopes.CreateAsyncScope();
        await using var disposal = scope.ConfigureAwait(false);
        await callAsync(scope.ServiceProvider.GetRequiredService<THandler>()).ConfigureAwait(false);
    }
}
