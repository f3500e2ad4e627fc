using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Passes messages and gaps to the handler of a subscription.</summary>
internal sealed class ChannelDispatcher<T>(
    ChannelType channel,
    IChannelHandler<T> handler,
    TimeProvider clock,
    ILogger logger)
    where T : class
{
    private static readonly TimeSpan s_gapRetryInterval = TimeSpan.FromSeconds(1);

    /// <summary>Waits for the next message or gap, and handles it. Throws only after the token was cancelled.</summary>
    public async Task HandleNextAsync(ChannelBuffer buffer, CancellationToken ending)
    {
        var (payload, gap) = await buffer.TakeAsync(ending).ConfigureAwait(false);
        channel.BusySince[this] = clock.GetUtcNow();
        var handling = gap is null ? HandleMessageAsync(payload, ending) : HandleGapAsync(gap, ending);
        await handling.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        channel.BusySince.TryRemove(this, out _);
    }

    /// <summary>Reports a gap until the handler succeeds. Otherwise, the handler's data could stay stale forever.</summary>
    private async Task HandleGapAsync(ChannelGap gap, CancellationToken ending)
    {
        ChannelMetrics.Gaps.AddSafely(1, ChannelMetrics.Reason(channel.Name, gap.Reason));
        if (gap.Reason == ChannelGapReason.Overflow)
        {
            logger.LogWarning(
                "Dropped {Dropped} messages of channel {Channel}, because the handler is too slow.",
                gap.Dropped,
                channel.Name);
        }

        while (true)
        {
            try
            {
                await handler.HandleGapAsync(gap, ending).ConfigureAwait(false);
                return;
            }
            catch (Exception e) when (!ending.IsCancellationRequested)
            {
                logger.LogError(e, "The handler of channel {Channel} failed to handle a gap. This will be retried.", channel.Name);
                await Task.Delay(s_gapRetryInterval, clock, ending).ConfigureAwait(false);
            }
        }
    }

    [SuppressMessage("Design", "CA1031", Justification = "A failure must not stop later messages.")]
    private async Task HandleMessageAsync(RedisValue payload, CancellationToken ending)
    {
        object message;
        string id;
        ActivityContext publisher;
        string? baggage;
        try
        {
            (message, id, publisher, baggage) = ChannelEnvelope.Read(channel, payload);
        }
        catch (Exception e)
        {
            ChannelMetrics.Received.AddSafely(1, ChannelMetrics.Outcome(channel.Name, "unreadable"));
            logger.LogWarning("Dropped a message of channel {Channel}: {Reason}.", channel.Name, e.Message);
            await HandleGapAsync(new ChannelGap(ChannelGapReason.Unreadable, 1), ending).ConfigureAwait(false);
            return;
        }

        var activity = StartActivity(id, publisher);
        using var spanEnd = activity.StopAtExit();
        TraceBaggage.Restore(activity, baggage);
        try
        {
            await handler.HandleAsync((T)message, ending).ConfigureAwait(false);
            ChannelMetrics.Received.AddSafely(1, ChannelMetrics.Outcome(channel.Name, "handled"));
        }
        catch (Exception e) when (!ending.IsCancellationRequested)
        {
            activity.Fail(e);
            ChannelMetrics.Received.AddSafely(1, ChannelMetrics.Outcome(channel.Name, "failed"));
            logger.LogError(
                e,
                "The handler of channel {Channel} failed to handle message {MessageId}. "
                + "The message will not be delivered again.",
                channel.Name,
                id);
        }
    }

    private Activity? StartActivity(string id, ActivityContext publisher)
    {
        if (!CoordinationDiagnostics.ActivitySource.HasListeners())
        {
            return null;
        }

        // The publisher's span is both the parent and a link, as for streams.
        var activity = CoordinationDiagnostics.ActivitySource.StartSafely(
            $"process {channel.Name}",
            ActivityKind.Consumer,
            publisher,
            links: publisher == default ? null : [new ActivityLink(publisher)]);
        activity?.SetTag("messaging.system", "redis");
        activity?.SetTag("messaging.operation.type", "process");
        activity?.SetTag("messaging.operation.name", "SUBSCRIBE");
        activity?.SetTag("messaging.destination.name", channel.Name);
        activity?.SetTag("messaging.message.id", id);
        return activity;
    }
}
