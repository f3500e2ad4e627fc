using AspireRedis.Coordination.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Queue;

/// <summary>One call of a handler.</summary>
/// <remarks>
/// No commit acknowledges the event. The entry stays pending until the commit is durable, so a failover cannot let a later event with the
/// same ordering key overtake it. Only the acknowledgement shortens the lifetime of the <see cref="Mark"/>.
/// </remarks>
internal sealed class Delivery : UnitOfWork
{
    private const int MaxCrashes = 10;

    private const string RemedyForWrite = "A handler or a job can run again, so it ends with one commit: "
        + "context.CommitAsync(...), or batch.CommitAsync(...). Move this write there, or set IsRepeatable in its "
        + "options if it may happen in each attempt.";

    private const string RemedyForPartition = "A final commit is in the partition of its event or job. Give the "
        + "records the same partitions and key, or declare theirs with CommitIn in the options of the group or job.";

    private readonly GroupContext _group;
    private readonly QueuedEvent _queued;

    /// <summary>Initializes a delivery without its event, which can only look for an earlier commit.</summary>
    public Delivery(GroupContext group, EventRun run, QueuedEvent queued, IReadOnlyDictionary<string, string> headers)
        : base(RemedyForWrite)
    {
        Run = run;
        _group = group;
        _queued = queued;
        MayExceedMemory = group.Options.MayExceedMemory;
        Fence = new WriteFence(run.Fence, EventRun.FenceVersion);
        Token = run.Limit.Token;
        Context = new EventContext(queued.EventIdIn(run.Part))
        {
            DeliveryCount = Attempts.Counted,
            FairnessKey = group.Routes.HasFairnessKey ? queued.Field(StreamFields.RawFairnessKey) ?? "" : null,
            Group = group.Name,
            Generation = run.Generation,
            Stream = run.Part.Key,
            EntryId = queued.Id,
            OccurredAt = StreamFields.OccurredAtOf(queued.Id, queued.Fields),
            Headers = headers,
            Work = this,
        };
    }

    public EventRun Run { get; }

    public GroupContext Group => _group;

    /// <inheritdoc cref="QueuedEvent.IsRepeated"/>
    public bool IsRepeated => _queued.IsRepeated;

    public EntryAttempts Attempts => _queued.Attempts;

    /// <summary>Gets the handler's token.</summary>
    public CancellationToken Token { get; private set; }

    public EventContext Context { get; }

    /// <summary>Gets the event; null if no handler is called.</summary>
    public object? Event { get; private init; }

    /// <summary>Gets a value indicating whether this is a call of an <see cref="IGiveUpHandler{T}"/>.</summary>
    public bool IsGivingUp => Attempts.GivenUp is not null;

    /// <summary>Gets the reason why the group has given up; null if it has not.</summary>
    public string? GiveUpReason => Attempts.GivenUp?.Text;

    /// <summary>Gets a value indicating whether so many deliveries have crashed that the event may be the cause.</summary>
    public bool KeepsCrashing
        => Attempts.Crashes >= (_group.Options.CrashesBeforeLastTry ?? Math.Min(_group.Options.MaxDeliveries, MaxCrashes));

    // Many handlers make no final commit, so the key is computed only on first use.
    public Mark Mark => field ??= Mark.Of(FindCommitPartition(), _group.Stream.Name, _group.Stream.EventNameOf(_queued.Fields), Context);

    /// <summary>Gets or sets a value indicating whether this attempt has found a mark, or has tried to write one.</summary>
    public bool MayHaveMark { get; set; }

    /// <summary>Gets or sets a value indicating whether the handler gets further events in the same call.</summary>
    public bool LeadsBatch { get; set; }

    private EventType? Type { get; init; }

    /// <exception cref="StreamDecodeException">This instance cannot read the entry.</exception>
    public static Delivery Decode(GroupContext group, EventRun run, QueuedEvent queued, EventRoute? route)
    {
        if (route is null)
        {
            var name = group.Stream.EventNameOf(queued.Fields)!;
            throw new StreamDecodeException($"unknown event type '{name}'")
            {
                UnknownFormat = new EventFormat(name, EventType.VersionOf(group.Stream, queued.Fields)),
            };
        }

        var headers = StreamFields.HeadersOf(queued.Fields);
        return new Delivery(group, run, queued, headers) { Type = route.Type, Event = route.Type.Decode(queued.Fields) };
    }

    public DeliveryDecision Handled() => new(EntryOutcome.Handled) { Mark = MayHaveMark ? Mark : null };

    public DeliveryDecision Deferred(TimeSpan delay) => Run.Decide(Attempts, new RetryLaterException(delay));

    public DeliveryDecision DeadLettered(EntryAttempts attempts)
    {
        var reason = attempts.GivenUp!;
        var producer = HandlerTelemetry.ProducerOf(_queued);
        if (producer != default && !TimerTrace.EndsAt(producer))
        {
            reason = reason with { TraceId = producer.TraceId.ToString() };
        }

        return new DeliveryDecision(EntryOutcome.DeadLettered, attempts with { GivenUp = reason });
    }

    /// <summary>Calls a handler. Throws if it fails before its final commit.</summary>
    /// <param name="scopes">Creates the handler's service scope.</param>
    /// <param name="handlerAsync">The call.</param>
    /// <param name="ending">A token for a call that has more reasons to end than its <see cref="AttemptLimit"/>.</param>
    public async Task<DeliveryDecision> CallAsync(
        IServiceScopeFactory scopes,
        Func<IServiceProvider, Task> handlerAsync,
        CancellationToken? ending = null)
    {
        Token = ending ?? Token;
        Token.ThrowIfCancellationRequested();
        try
        {
            await CallInScopeAsync(scopes, handlerAsync).ConfigureAwait(false);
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
            Token.ThrowIfCancellationRequested();
        }

        return Handled();
    }

    /// <inheritdoc cref="AttemptContext.CommitAsync(Func{IRedisTransaction, Task}, RedisTransactionOptions?, CancellationToken)"/>
    public Task<bool> CommitAsync(
        Func<Transaction, Task> function,
        RedisTransactionOptions? options,
        CancellationToken cancellationToken)
    {
        MayHaveMark = true;
        return RunFinalCommitAsync(
            () => _group.Store.RunFinalAsync(this, tx => ApplyOnceAsync(tx, function), options, cancellationToken));
    }

    /// <summary>Runs a handler or a job inside the middleware, which also sees a failed commit whose exception was caught.</summary>
    public Task RunPipelineAsync(IServiceProvider scope, WorkContext context, Func<Task> workAsync)
    {
        return _group.Pipeline.RunAsync(scope, context with { CancellationToken = Token }, async () =>
        {
            await workAsync().ConfigureAwait(false);
            CommitFailure?.Throw();
        });
    }

    /// <summary>Returns true if an earlier delivery has finished the event, so that only the acknowledgement is missing.</summary>
    /// <remarks>Call it before giving up too, because the last delivery may have committed although it failed.</remarks>
    public async Task<bool> TryResumeAsync()
    {
        if (_queued.IsRepeated && Type is not null)
        {
            await _group.CommitPartitions.CheckAsync(Type, Context, isCommitting: false, Token)
                .ConfigureAwait(false);
        }

        var stored = await _group.Store.Storage.ReadAsync(Mark.Place, Token).ConfigureAwait(false);
        if (stored.Value is null)
        {
            return false;
        }

        // Unlike the read above, a transaction waits until the mark is durable.
        MayHaveMark = true;
        var mark = await _group.Store.RunSystemAsync(Mark.ReadAsync, options: null, Token)
            .ConfigureAwait(false);
        return mark == Mark.Handled;
    }

    /// <summary>Returns true if an earlier delivery has made its final commit in an inbox.</summary>
    public async Task<bool> IsInInboxAsync(IServiceScopeFactory scopes)
    {
        // A database that does not respond must not use up the attempts of the give-up handler.
        // The query of the SQL inbox has its own timeout.
        Run.Limit.StopTimer();
        using var scope = scopes.CreateScope();
        var inboxes = new InboxSet(scope.ServiceProvider);
        if (await inboxes.FindAsync(Mark.DeliveryId, Token).ConfigureAwait(false) is not null)
        {
            return true;
        }

        Run.Limit.ResumeTimer();
        return false;
    }

    private async Task CallInScopeAsync(IServiceScopeFactory scopes, Func<IServiceProvider, Task> handlerAsync)
    {
        Enter();
        var scope = scopes.CreateAsyncScope();
        await using var disposal = scope.ConfigureAwait(false);
        try
        {
            await RunAsync(() => handlerAsync(scope.ServiceProvider)).ConfigureAwait(false);
            CommitFailure?.Throw();
        }
        catch (Exception e)
        {
            ReportIfRuleIsBroken(e);
            await new InboxSet(scope.ServiceProvider).ThrowIfOutageAsync(e, Token).ConfigureAwait(false);
            throw;
        }
    }

    private void ReportIfRuleIsBroken(Exception failure)
    {
        // A batch may exceed a limit that each of its events keeps. They are delivered again one at a time.
        if (LeadsBatch && !HasCommitted)
        {
            return;
        }

        var isRefusal = failure is PartitionException || failure == SecondCommitRefusal;
        var error = isRefusal ? failure : Misuse.FindIn(failure);
        if (error is not null)
        {
            _group.OnBrokenRule?.Invoke(error);
        }
    }

    /// <summary>Runs the application's function, and keeps its changes only if no earlier commit has left its mark.</summary>
    private async Task<bool> ApplyOnceAsync(Transaction tx, Func<Transaction, Task> function)
    {
        tx.Use(Mark.Place.Key, RemedyForPartition);
        Mark.AssumeMissing(tx);
        var failure = await TransactionFunction.TryRunAsync(() => function(tx)).ConfigureAwait(false);

        var mark = await Mark.ReadAsync(tx).ConfigureAwait(false);
        var isDuplicate = IsGivingUp ? mark is not null : mark == Mark.Handled;
        if (isDuplicate)
        {
            tx.DiscardChanges();
            return false;
        }

        if (mark == Context.EntryId)
        {
            throw new PermanentFailureException("The give-up handler has already committed for this entry.");
        }

        failure?.Throw();
        await _group.CommitPartitions.CheckAsync(Type!, Context, isCommitting: true, CancellationToken.None)
            .ConfigureAwait(false);
        if (!HashTag.Has(Context.Stream, Mark.Partition))
        {
            // In another partition, Redis cannot check whether this instance has lost the event.
            Token.ThrowIfCancellationRequested();
        }

        Mark.Write(tx, IsGivingUp ? Context.EntryId : Mark.Handled);
        return true;
    }

    private string FindCommitPartition()
    {
        if (Type is not null && _group.Options.CommitPartitions.TryGetValue(Type.Type, out var declared))
        {
            return declared.TagOf(this);
        }

        // No record is in the partition of a stream without a hash tag.
        return _group.Stream.Layout.UsesNameAsKey ? HashTag.Default : HashTag.Of(Context.Stream);
    }
}
