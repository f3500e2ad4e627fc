namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Decides when a handler has failed, and whether it is called again, both on Redis and in memory.</summary>
internal static class DeliveryRules
{
    /// <summary>Calls a handler, and waits even if it ignores its token. A retry beside it could break the order of events.</summary>
    /// <param name="options">The options of the group.</param>
    /// <param name="handlerAsync">The handler.</param>
    /// <param name="delivery">The delivery.</param>
    /// <param name="clock">The clock for the timeout.</param>
    /// <param name="onOverdue">Called as soon as the handler exceeds its timeout.</param>
    /// <param name="drained">A token that cancels the handler.</param>
    /// <exception cref="TimeoutException">The handler has exceeded <see cref="ConsumerGroupOptions.HandlerTimeout"/>.</exception>
    public static Task CallAsync(this ConsumerGroupOptions options, Func<Delivery, CancellationToken, Task> handlerAsync, Delivery delivery,
        TimeProvider clock, Action<TimeoutException>? onOverdue, CancellationToken drained)
    {
        return options.HandlerTimeout is { } limit ? CallWithinAsync(limit) : delivery.RunAsync(handlerAsync, drained);

        async Task CallWithinAsync(TimeSpan limit)
        {
            using var timeout = new CancellationTokenSource(limit, clock);
            using var either = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, drained);
            using var reporting = timeout.Token.Register(() => onOverdue?.Invoke(Overdue(null)));
            try
            {
                await delivery.RunAsync(handlerAsync, either.Token).ConfigureAwait(false);
            }
            catch (OperationCanceledException e) when (timeout.IsCancellationRequested)
            {
                throw Overdue(e);
            }

            TimeoutException Overdue(Exception? cause) => new($"The handler has exceeded the HandlerTimeout of {limit}.", cause);
        }
    }

    /// <summary>Decides what follows an exception of a handler or a give-up handler. Has no side effects.</summary>
    /// <param name="options">The options of the group.</param>
    /// <param name="failure">The exception.</param>
    /// <param name="failures">The number of earlier failures that counted against the event.</param>
    /// <param name="interruptions">The number of earlier outages during this event.</param>
    /// <param name="isCancelled">true if the consumer has cancelled the handler.</param>
    public static RetryDecision Decide(
        this ConsumerGroupOptions options, Exception failure, long failures, int interruptions, bool isCancelled)
    {
        if (isCancelled)
        {
            return new(EntryOutcome.Cancelled);
        }
        if (failure is RetryLaterException later)
        {
            return new(EntryOutcome.Deferred, later.Delay);
        }
        if (RedisFailure.IsOutage(failure))
        {
            return new(EntryOutcome.Interrupted, options.DelayAfterOutage(interruptions));
        }
        if (failure is PermanentFailureException || failures + 1 >= options.MaxDeliveries)
        {
            return new(EntryOutcome.DeadLettered);
        }
        return new(EntryOutcome.Failed, options.RetryDelayAfter(failures));
    }

    /// <summary>Returns the longest time before a retry. It doubles only four times, so that the group continues soon.</summary>
    public static TimeSpan DelayAfterOutage(this ConsumerGroupOptions options, int interruptions)
        => options.RetryDelayAfter(Math.Min(interruptions, 4));

    /// <summary>Returns the longest time before a retry.</summary>
    public static TimeSpan RetryDelayAfter(this ConsumerGroupOptions options, long doublings)
        // This calculation uses doubles, because 60 doublings would overflow a TimeSpan.
        => TimeSpan.FromMilliseconds(Math.Min(
            options.MaxRetryDelay.TotalMilliseconds, options.RetryDelay.TotalMilliseconds * Math.Pow(2, Math.Min(doublings, 60))));

    /// <summary>Returns the reason to report when a handler has failed in its final attempt.</summary>
    public static string ReasonFor(Exception failure, long failures) => failure is PermanentFailureException ? failure.Message
        : $"failed in {failures} deliveries, the last time with {failure.GetType().Name}: {failure.Message}";

    /// <summary>Adds the last failure of the give-up handler to a reason.</summary>
    public static string ReasonFor(string reason, Exception failure)
        => $"{reason}; the give-up handler failed too, with {failure.GetType().Name}: {failure.Message}";
}

/// <summary>What follows an exception of a handler.</summary>
/// <param name="Outcome">The outcome of the delivery. <see cref="EntryOutcome.DeadLettered"/> means that the group gives up.</param>
/// <param name="Delay">The longest time before the next attempt.</param>
internal readonly record struct RetryDecision(EntryOutcome Outcome, TimeSpan Delay = default)
{
    /// <summary>Gets a value indicating whether the exception counts against the event.</summary>
    public bool BlamesEvent => Outcome is EntryOutcome.Failed or EntryOutcome.DeadLettered;
}
