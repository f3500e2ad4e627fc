using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// Connects the components that consume one partition. A restart of the group creates a new pipeline.
/// </summary>
/// <remarks>
/// An entry passes from the <see cref="EntrySource"/> through the <see cref="Dispatcher"/> and the
/// <see cref="EventProcessor"/> to the <see cref="Acknowledger"/>. For a retry, it returns to the source.
/// </remarks>
internal sealed class EntryPipeline : IDisposable
{
    // The maximum time to send the last acknowledgements and to release unstarted entries at shutdown.
    private static readonly TimeSpan s_closeTimeout = TimeSpan.FromSeconds(2);

    private readonly GroupContext _group;
    private readonly Acknowledger _acknowledger;
    private readonly Dispatcher _dispatcher;
    private readonly PendingEntries _pending;
    private readonly EntrySource _source;
    private readonly ConsumerPresence? _presence;
    private readonly CancellationTokenSource _closed = new();
    private readonly CancellationTokenSource _leaving = new();

    [SuppressMessage("Usage", "CA2213", Justification = "A handler that ignores the cancellation may still use the token.")]
    private readonly CancellationTokenSource _drained = new();
    private readonly CancellationTokenRegistration _cancelOnLoss;

    private Task _handling = Task.CompletedTask;
    private Task _acknowledging = Task.CompletedTask;
    private Task _registering = Task.CompletedTask;
    private Task _background = Task.CompletedTask;

    public EntryPipeline(GroupContext group, EventProcessor processor, WakeUps wakeUps)
    {
        var inFlight = new InFlightEntries(group.Clock, group.Options.MaxPending);
        _group = group;
        _acknowledger = new Acknowledger(group, inFlight);
        _dispatcher = new Dispatcher(group, inFlight, processor, _acknowledger, Retry);
        _pending = new PendingEntries(group, inFlight, _dispatcher);
        if (group.IsFair)
        {
            _source = new FairReader(group, inFlight, _dispatcher, _pending, wakeUps, processor.Routes);
        }
        else
        {
            _source = new GroupReader(group, inFlight, _dispatcher, _pending, wakeUps);
        }

        // Without partitions, several instances read the stream, so their consumer names must be unique.
        _presence = group.Fence is null ? new ConsumerPresence(group) : null;
        _cancelOnLoss = group.Fence?.Lost.Register(_drained.Cancel) ?? default;
        wakeUps.OnRetry = _source.RetryNow;
    }

    /// <summary>Starts all components.</summary>
    /// <returns>A task that completes when the source has stopped, because of the token or a lost partition.</returns>
    public Task Start(CancellationToken stopping)
    {
        _handling = _dispatcher.RunAsync(stopping, _drained.Token);
        _acknowledging = _acknowledger.RunAsync(_closed.Token);
        if (_presence is not null)
        {
            _registering = _group.RepeatAsync("register its name", _presence.RegisterAsync, _leaving.Token);
        }

        // Idle times are still reset after reading stops, so that no other instance claims entries whose handlers run.
        var refreshing = _group.RepeatAsync("keep its entries", _pending.RefreshAsync, _closed.Token);
        _background = Task.WhenAll(refreshing, _source.RedeliverAsync(stopping));
        return _source.RunAsync(stopping);
    }

    /// <summary>Lets running handlers finish within the drain timeout, and releases the other entries.</summary>
    public async Task DrainAsync()
    {
        _dispatcher.Complete();
        _drained.CancelAfter(_group.Options.DrainTimeout);
        await WaitForHandlersAsync().ConfigureAwait(false);

        _acknowledger.Complete();
        _closed.CancelAfter(s_closeTimeout);
        await _acknowledging.ConfigureAwait(false);

        // A late registration would remain, and a new instance with this name would then report a conflict.
        await _leaving.CancelAsync().ConfigureAwait(false);
        await _registering.ConfigureAwait(false);
        await ReleaseAsync(_closed.Token).ConfigureAwait(false);

        await _closed.CancelAsync().ConfigureAwait(false);
        await _background.ConfigureAwait(false);
        _group.Failures.Clear(_group.Part);
    }

    public void Dispose()
    {
        _cancelOnLoss.Dispose();
        _leaving.Dispose();
        _closed.Dispose();
    }

    private void Retry(InFlightEntry entry, DeliveryDecision decision) => _source.Retry(entry, decision);

    private async Task WaitForHandlersAsync()
    {
        try
        {
            await _handling.WaitAsync(_group.Options.DrainTimeout + s_closeTimeout, _group.Clock).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            _group.Logger.LogError(
                "Handlers of group {Group} of {Stream} did not stop after they were cancelled, and were abandoned. "
                + "Their events will be redelivered.",
                _group.Options.Group, _group.Stream);
        }
    }

    private async Task ReleaseAsync(CancellationToken cancellationToken)
    {
        try
        {
            await _source.ReleaseAsync(cancellationToken).ConfigureAwait(false);
            if (_presence is not null)
            {
                await _presence.RemoveAsync(cancellationToken).ConfigureAwait(false);
            }
        }
        catch (Exception e)
        {
            _group.Logger.LogDebug(
                e, "Could not release the unstarted entries of {Stream}. Other instances claim them after MinIdle.",
                _group.Stream);
        }
    }
}
