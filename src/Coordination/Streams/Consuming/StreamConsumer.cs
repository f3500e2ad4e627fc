using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// Consumes one stream for a group. Entries pass from the <see cref="GroupReader"/> through the <see cref="Dispatcher"/>, the
/// <see cref="EventProcessor"/> and the handler to the <see cref="Acknowledger"/>.
/// </summary>
internal sealed class StreamConsumer(GroupContext group, EventProcessor processor, WakeUps wakeUps)
{
    // The maximum time to send the last acknowledgements and to release unstarted entries at shutdown.
    private static readonly TimeSpan s_closing = TimeSpan.FromSeconds(2);

    /// <summary>
    /// Consumes entries until <paramref name="stopping"/> is cancelled. Handlers that are still running can then finish within the drain
    /// timeout. If the partition is lost, they are cancelled immediately.
    /// </summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        // The reader can also end by itself, if the partition is lost. The other tasks must then end too.
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        stopping = ending.Token;
        var inFlight = new InFlightEntries(group.Clock, group.Options.MaxPending);
        var acknowledger = new Acknowledger(group, inFlight);
        var retries = new RetrySchedule(group, inFlight, stopping);
        wakeUps.OnRetry = retries.RetryNow;
        var dispatcher = new Dispatcher(group, inFlight, processor, acknowledger, retries);
        var pending = new PendingEntries(group, inFlight, dispatcher);
        var reader = new GroupReader(group, inFlight, dispatcher, pending, wakeUps);
        // Without partitions, several instances read the stream, so their consumer names must be unique.
        var presence = group.Fence is null ? new ConsumerPresence(group) : null;

        using var closing = new CancellationTokenSource();
        using var leaving = new CancellationTokenSource();
        // Not disposed, because a handler that ignores the cancellation may still use the token.
        var drained = new CancellationTokenSource();
        using var losing = group.Fence?.Lost.Register(drained.Cancel);
        var handling = dispatcher.RunAsync(stopping, drained.Token);
        var acknowledging = acknowledger.RunAsync(closing.Token);
        var retrying = retries.RunAsync(dispatcher);
        // Reclaiming and refreshing need separate loops: reclaiming waits for free handlers, but refreshing must not wait. Refreshing
        // continues after the reader has ended, so that no other instance claims the entries of handlers that are still running.
        var refreshing = group.RepeatAsync("keep its entries", () => pending.RefreshAsync(closing.Token), closing.Token);
        var registering = presence is null ? Task.CompletedTask
            : group.RepeatAsync("register its name", () => presence.RegisterAsync(leaving.Token), leaving.Token);
        // The reader of a partition reclaims entries itself. A second loop could dispatch newer entries before older ones.
        var reclaiming = group.Fence is not null ? Task.CompletedTask
            : group.RepeatAsync("take over entries", () => pending.ReclaimAsync(stopping), stopping);
        try
        {
            await reader.RunAsync(stopping).ConfigureAwait(false);
        }
        finally
        {
            await ending.CancelAsync().ConfigureAwait(false);
            dispatcher.Complete();
            drained.CancelAfter(group.Options.DrainTimeout);
            await AwaitHandlersAsync(handling).ConfigureAwait(false);
            acknowledger.Complete();
            closing.CancelAfter(s_closing);
            await acknowledging.ConfigureAwait(false);
            // Stop registering before removing the registration. A late registration would remain, and a new instance with this name would
            // then report a conflict.
            await leaving.CancelAsync().ConfigureAwait(false);
            await registering.ConfigureAwait(false);
            await ReleaseAsync(pending, reader.LastId, presence, closing.Token).ConfigureAwait(false);
            await closing.CancelAsync().ConfigureAwait(false);
            await Task.WhenAll(refreshing, reclaiming, retrying).ConfigureAwait(false);
            group.Failures.Clear(group.Part);
        }
    }

    private async Task AwaitHandlersAsync(Task handling)
    {
        try
        {
            await handling.WaitAsync(group.Options.DrainTimeout + s_closing, group.Clock).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            group.Logger.LogError(
                "Handlers of group {Group} of {Stream} did not stop after they were cancelled, and were abandoned. "
                + "Their events will be redelivered.",
                group.Options.Group, group.Stream);
        }
    }

    private async Task ReleaseAsync(PendingEntries pending, string lastId, ConsumerPresence? presence, CancellationToken cancellationToken)
    {
        try
        {
            await pending.ReleaseUnstartedAsync(lastId, cancellationToken).ConfigureAwait(false);
            if (presence is not null)
            {
                await presence.RemoveAsync(cancellationToken).ConfigureAwait(false);
            }
        }
        catch (Exception e)
        {
            group.Logger.LogDebug(e,
                "Could not release the unstarted entries of {Stream}. Other instances claim them after the minimum idle time.",
                group.Stream);
        }
    }
}
