using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>One call of a handler.</summary>
/// <remarks>
/// No commit acknowledges the event. The entry stays pending until the commit is durable, so a failover cannot let a later event with the
/// same ordering key overtake it. The marks, which record the handler's commits, do not expire before the
/// acknowledgement.
/// </remarks>
internal sealed class Delivery : UnitOfWork
{
    private readonly ConsumerGroupOptions _options;
    private readonly ILogger _logger;

    public Delivery(
        IMarkStore store,
        string streamName,
        string? eventName,
        EventContext context,
        ConsumerGroupOptions options,
        ILogger logger)
        : base(
            store,
            StreamKeys.MarksOf(streamName, context.Stream, context.Group, context.Epoch, eventName, context.EventId),
            lifetime: null)
    {
        _options = options;
        _logger = logger;
        MayExceedMemory = true;
        Context = context with { Work = this };
    }

    public EventContext Context { get; }

    /// <summary>Gets the event; null if no handler is called.</summary>
    public object? Event { get; init; }

    /// <summary>Gets a value indicating whether this is a call of an <see cref="IGiveUpHandler{T}"/>.</summary>
    public bool IsGivingUp { get; init; }

    /// <summary>
    /// Gets a value indicating whether an earlier delivery may have committed something: in a retry, a takeover or a
    /// requeue.
    /// </summary>
    public bool IsRepeated { get; init; }

    public override string Remedy
        => "An event can be delivered again, so each write of its handler must say whether it repeats. "
        + "Use context.CommitAsync(...) for the final commit, or context.OnceAsync(name, ...) for an earlier write "
        + "that happens once. Set IsRepeatable in the options if it may happen in each attempt. "
        + "A batch handler uses batch.CommitAsync(...).";

    // The commit of a give-up handler does not finish the event, because an operator may requeue the dead letter.
    protected override string CommitField => IsGivingUp ? "give-up" : base.CommitField;

    /// <summary>
    /// Calls a handler, and waits even if it ignores its token. A retry while it still runs could handle events out of
    /// order.
    /// </summary>
    /// <param name="handlerAsync">The handler.</param>
    /// <param name="clock">The clock for the timeout.</param>
    /// <param name="onOverdue">Called as soon as the handler exceeds its timeout.</param>
    /// <param name="drained">A token that cancels the handler.</param>
    /// <exception cref="TimeoutException">The handler has exceeded its timeout.</exception>
    public Task CallAsync(
        Func<Delivery, CancellationToken, Task> handlerAsync,
        TimeProvider clock,
        Action<TimeoutException>? onOverdue,
        CancellationToken drained)
    {
        if (_options.HandlerTimeout is { } timeLimit)
        {
            return CallWithinAsync(timeLimit);
        }

        return RunAsync(handlerAsync, drained);

        async Task CallWithinAsync(TimeSpan limit)
        {
            var message = $"The handler has exceeded the HandlerTimeout of {limit}.";
            using var timeout = new CancellationTokenSource(limit, clock);
            using var either = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, drained);
            using var reporting = timeout.Token.Register(() => onOverdue?.Invoke(new TimeoutException(message)));
            try
            {
                await RunAsync(handlerAsync, either.Token).ConfigureAwait(false);
            }
            catch (OperationCanceledException e) when (timeout.IsCancellationRequested)
            {
                throw new TimeoutException(message, e);
            }
        }
    }

    /// <summary>Calls the handler, unless an earlier delivery has finished the event.</summary>
    private async Task RunAsync(
        Func<Delivery, CancellationToken, Task> handlerAsync,
        CancellationToken cancellationToken)
    {
        if (IsRepeated && !IsGivingUp && await TryResumeAsync(cancellationToken).ConfigureAwait(false))
        {
            return;
        }

        try
        {
            await handlerAsync(this, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (HasCommitted)
        {
            _logger.LogWarning(
                e,
                "A handler of group {Group} failed after its final commit. Entry {EntryId} of {Stream} is not retried.",
                Context.Group, Context.EntryId, Context.Stream);
        }
        catch (RetryLaterException e) when (e.Scope == RetryScope.FairnessKey && Context.FairnessKey is null)
        {
            throw new InvalidOperationException(
                "RetryScope.FairnessKey needs an event with a FairnessKey. Set it with ConfigureEvent.", e);
        }

        if (!HasCommitted)
        {
            // A handler may return normally when it is cancelled, and leave its work unfinished.
            cancellationToken.ThrowIfCancellationRequested();
        }

        if (MayHaveMarks && !IsClosedAtHome && !IsGivingUp)
        {
            await Marks.CloseAsync(_options.DeduplicationPeriod, CancellationToken.None).ConfigureAwait(false);
        }
    }

    /// <summary>Returns true if an earlier delivery has finished the event, so that only the acknowledgement is missing.</summary>
    /// <remarks>Call it before giving up too, because the last delivery may have committed although it failed.</remarks>
    public async Task<bool> TryResumeAsync(CancellationToken cancellationToken)
    {
        if (await FindCommitAsync(cancellationToken).ConfigureAwait(false) is null)
        {
            return false;
        }

        await Marks.CloseAsync(_options.DeduplicationPeriod, CancellationToken.None).ConfigureAwait(false);
        return true;
    }
}
