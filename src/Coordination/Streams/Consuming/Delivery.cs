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
    private readonly GroupContext _group;

    private Delivery(GroupContext group, EventRun run, QueuedEvent queued, EventContext context)
        : base(
            group.Marks,
            StreamKeys.MarksOf(group.Stream.Name, run.Part.Key, group.Name, run.Epoch, queued.EventName, context.EventId),
            lifetime: null)
    {
        _group = group;
        MayExceedMemory = true;
        Fence = new WriteFence(run.Fence, EventRun.FenceVersion);
        FaultAfterWrite = queued.FaultAfterWrite;
        IsGivingUp = queued.Attempts.GivenUp is not null;
        IsRepeated = queued.IsRepeated;
        Context = context with { Work = this };
    }

    public EventContext Context { get; }

    /// <summary>Gets the event; null if no handler is called.</summary>
    public object? Event { get; private init; }

    /// <summary>Gets a value indicating whether this is a call of an <see cref="IGiveUpHandler{T}"/>.</summary>
    public bool IsGivingUp { get; }

    /// <inheritdoc cref="QueuedEvent.IsRepeated"/>
    public bool IsRepeated { get; }

    public override string Remedy
        => "An event can be delivered again, so each write of its handler must say whether it repeats. "
        + "Use context.CommitAsync(...) for the final commit, or context.OnceAsync(name, ...) for an earlier write "
        + "that happens once. Set IsRepeatable in the options if it may happen in each attempt. "
        + "A batch handler uses batch.CommitAsync(...).";

    // The commit of a give-up handler does not finish the event, because an operator may requeue the dead letter.
    protected override string CommitField => IsGivingUp ? "give-up" : base.CommitField;

    /// <exception cref="StreamDecodeException">This instance cannot read the entry.</exception>
    public static Delivery Decode(GroupContext group, EventRun run, QueuedEvent queued, EventRoute? route)
    {
        if (route is null)
        {
            throw new StreamDecodeException($"unknown event type '{queued.EventName}'")
            {
                UnknownFormat = new EventFormat(queued.EventName!, EventType.VersionOf(queued.Fields)),
            };
        }

        var context = ContextOf(group, run, queued, StreamFields.HeadersOf(queued.Fields));
        return new Delivery(group, run, queued, context) { Event = route.Type.Decode(queued.Fields) };
    }

    /// <summary>Returns a delivery that can only look for an earlier commit.</summary>
    public static Delivery WithoutEvent(GroupContext group, EventRun run, QueuedEvent queued)
        => new(group, run, queued, ContextOf(group, run, queued, StreamFields.NoHeaders));

    /// <summary>Calls a handler. Throws if the event needs another delivery.</summary>
    public async Task CallAsync(Func<Delivery, CancellationToken, Task> handlerAsync, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        try
        {
            await handlerAsync(this, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (HasCommitted)
        {
            _group.Logger.LogWarning(
                e,
                "A handler of group {Group} failed after its final commit. Entry {EntryId} of {Stream} is not retried.",
                Context.Group, Context.EntryId, Context.Stream);
        }
        catch (RetryLaterException e) when (e.Scope == RetryScope.FairnessKey && Context.FairnessKey is null)
        {
            throw new InvalidOperationException(
                "RetryScope.FairnessKey needs an event with a FairnessKey. Set it with ConfigureEvent.", e);
        }
        catch (RetryLaterException e) when (e.Scope == RetryScope.FairnessKey && Context.FairnessKey is "")
        {
            // The event was published without its key. The other such events may belong to other tenants.
            throw new RetryLaterException(e.Delay);
        }

        if (!HasCommitted)
        {
            // A handler may return normally when it is cancelled, and leave its work unfinished.
            cancellationToken.ThrowIfCancellationRequested();
        }

        if (MayHaveMarks && !IsClosedAtHome && !IsGivingUp)
        {
            await Marks.CloseAsync(_group.Options.DeduplicationPeriod, CancellationToken.None).ConfigureAwait(false);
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

        await Marks.CloseAsync(_group.Options.DeduplicationPeriod, CancellationToken.None).ConfigureAwait(false);
        return true;
    }

    private static EventContext ContextOf(
        GroupContext group,
        EventRun run,
        QueuedEvent queued,
        IReadOnlyDictionary<string, string> headers)
    {
        return new EventContext(queued.Field(StreamFields.RawEventId) ?? $"{run.Part.Key}:{queued.Id}")
        {
            DeliveryCount = queued.Attempts.Counted,
            FairnessKey = group.Routes.HasFairnessKey ? queued.Field(StreamFields.RawFairnessKey) ?? "" : null,
            Group = group.Name,
            Epoch = run.Epoch,
            Stream = run.Part.Key,
            EntryId = queued.Id,
            OccurredAt = StreamFields.OccurredAtOf(queued.Id, queued.Fields),
            Headers = headers,
        };
    }
}
