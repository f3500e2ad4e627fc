using System.Diagnostics;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Changes the record of a saga in a transaction that has read it.</summary>
internal delegate Task SagaWrite(Transaction tx, SagaRecord saga);

/// <summary>The commits of one delivery. It remembers what they have written, so that the next step needs no read.</summary>
/// <remarks>
/// A commit that lets the saga continue gives it the tag of this delivery's message. That message stays pending, and
/// resumes the saga after a crash. When the turn is over, the commit sends a new message instead.
/// </remarks>
internal sealed class SagaTurn(SagaWriter writer, Delivery delivery, InboxSet inboxes) : ISagaTurn
{
    // These limits keep a long chain from occupying its worker, and from delaying the signals of its saga.
    private const int MaxSteps = 20;
    private static readonly TimeSpan s_maxDuration = TimeSpan.FromMinutes(1);

    // After this time, the last check for a cancellation or a repair is out of date.
    private static readonly TimeSpan s_maxCheckAge = TimeSpan.FromMilliseconds(250);

    private readonly long _startedAt = writer.Records.Clock.GetTimestamp();
    private readonly HashSet<(string? Step, bool IsUndo)> _attempted = [];
    private StoredValue? _progress;
    private StoredValue? _state;
    private int _steps;
    private int? _firstVisit;
    private long _checkedAt;
    private bool _hasReadCancellation;
    private string? _cancellation;

    public SagaWriter Writer => writer;

    public Delivery Delivery => delivery;

    public InboxSet Inboxes => inboxes;

    public SagaMessage Message { get; } = (SagaMessage)delivery.Event!;

    public string Id => Message.SagaId;

    public string StateKey => field ??= writer.State.KeyOf(Id);

    /// <summary>Gets the saga, as this delivery has last read or written it.</summary>
    public SagaRecord Saga { get; private set; } = new();

    /// <summary>Gets a value indicating whether this delivery must continue the saga.</summary>
    public bool IsResponsible => Saga.Tag == Message.Tag;

    /// <summary>Gets a value indicating whether an earlier attempt of the current step or undo may have had an effect.</summary>
    public bool MayHaveBegun => Saga.HasBegun || WasInterrupted;

    public bool WasInterrupted => delivery.IsRepeated && Saga.Visit == _firstVisit;

    /// <summary>Gets the rules for questions about <see cref="Saga"/>. Changes need <see cref="Change"/>.</summary>
    public SagaRules Rules => new(writer.Definition, Saga, writer.Records.Clock.GetUtcNow());

    public UndoRules Undo => new(writer.Definition, Saga);

    private string ProgressKey => field ??= writer.Store.KeyOf(Id);

    private bool IsOver
    {
        get
        {
            // The rate limits of a group count deliveries.
            var maxSteps = delivery.Group.Options.HasRateLimit ? 1 : MaxSteps;
            if (_steps >= maxSteps || writer.Records.Clock.GetElapsedTime(_startedAt) >= s_maxDuration)
            {
                return true;
            }

            return delivery.Run.MayBePaused || delivery.Group.Stopping.IsCancellationRequested || delivery.Token.IsCancellationRequested;
        }
    }

    public void CountStep()
    {
        _firstVisit ??= Saga.Visit;
        _steps++;
    }

    /// <summary>Notes that this delivery makes an attempt of the current step or undo.</summary>
    public void CountAttempt() => _attempted.Add((Saga.Step, Saga.IsUndoing));

    /// <inheritdoc/>
    /// <remarks>A delivery attempts each step only once, so that a saga that loops cannot keep other sagas waiting.</remarks>
    public bool MayContinue(SagaRecord saga)
    {
        // An operator's retry only schedules the step, and a new message runs it. Otherwise, a second delivery of the retry
        // would look like an interrupted attempt, and the step would count as begun.
        if (IsOver || Message.Command == SagaCommand.Retry || saga.IsRepairQueuedBehind(Message.Tag))
        {
            return false;
        }

        return !_attempted.Contains((saga.Step, saga.IsUndoing));
    }

    /// <summary>Returns true if a pause, a cancellation or a repair has arrived during a slow commit or slow middleware.</summary>
    public async ValueTask<bool> HasNewRequestAsync()
    {
        if (writer.Records.Clock.GetElapsedTime(_checkedAt) < s_maxCheckAge)
        {
            return false;
        }

        if (delivery.Run.MayBePaused)
        {
            return true;
        }

        var progress = ReadAsync(ProgressKey);
        var cancellation = writer.Store.ReadCancellationAsync(Id, delivery.Token);
        await Task.WhenAll(progress, cancellation).ConfigureAwait(false);
        var stored = await progress.ConfigureAwait(false);
        var isCancelled = await cancellation.ConfigureAwait(false) is not null;
        return (isCancelled && Rules.HeedsQueuedCancellation) || SagaRecord.Parse(stored.Value).IsRepairQueuedBehind(Message.Tag);
    }

    /// <summary>Commits that the current step begins. Returns false if the step must not be called now.</summary>
    public async Task<bool> TryRecordStartAsync()
    {
        var seen = Saga;
        await CommitAsync(WriteAsync, delivery.Token).ConfigureAwait(false);
        return Saga.Tag == seen.Tag && Saga.Visit == seen.Visit;

        async Task WriteAsync(Transaction tx, SagaRecord saga)
        {
            var isCancelled = await ReadCancellationAsync(tx).ConfigureAwait(false) is not null;
            Change(tx, saga, rules => rules.RecordStart(isCancelled, Message.Tag));
        }
    }

    /// <summary>Returns true if the queue must delay the saga's tenant or group. Otherwise, a timer delays only this saga.</summary>
    public bool DelaysOthers(RetryLaterException later)
    {
        var lacksTenant = later.Scope == RetryScope.FairnessKey && delivery.Context.FairnessKey is "";
        return later.Scope != RetryScope.Event && !lacksTenant;
    }

    /// <summary>Reads the saga, its state, and whether it was cancelled.</summary>
    public async Task LoadAsync()
    {
        _checkedAt = writer.Records.Clock.GetTimestamp();
        var reads = Task.WhenAll(ReadAsync(ProgressKey), ReadAsync(StateKey));
        await Task.WhenAll(reads, FindCancellationAsync()).ConfigureAwait(false);
        var values = await reads.ConfigureAwait(false);
        _progress = values[0];
        _state = values[1];
        Saga = SagaRecord.Parse(values[0].Value);
        if (!IsResponsible)
        {
            // A former primary may have answered. A commit checks the read before the message is dropped,
            // and before a skip or an abort concludes that the step has no commit in an inbox.
            await CommitAnywayAsync((_, _) => Task.CompletedTask, delivery.Token).ConfigureAwait(false);
        }
    }

    /// <summary>Returns the reason of a queued cancellation, from the last read; null if there is none.</summary>
    public async Task<string?> FindCancellationAsync()
    {
        if (!_hasReadCancellation)
        {
            _cancellation = await writer.Store.ReadCancellationAsync(Id, delivery.Token).ConfigureAwait(false);
            _hasReadCancellation = true;
        }

        return _cancellation;
    }

    /// <summary>Looks for a queued cancellation again, so that the commit checks the result.</summary>
    public async Task<string?> ReadCancellationAsync(Transaction tx)
    {
        if (_cancellation is null)
        {
            writer.Store.AssumeNoCancellation(tx, Id);
        }

        _cancellation = await writer.Store.ReadCancellationAsync(tx, Id).ConfigureAwait(false);
        _hasReadCancellation = true;
        return _cancellation;
    }

    public async ValueTask<StoredValue> ReadStateAsync()
    {
        _state ??= await ReadAsync(StateKey).ConfigureAwait(false);
        return _state.Value;
    }

    /// <summary>Returns the state. Code may change the object and then fail, so the commit does not require that it is stored.</summary>
    public async Task<T> GetStateAsync<T>(Transaction tx)
        where T : class
        => await tx.Records.GetAsync<T>(Id, isWatched: false).ConfigureAwait(false) ?? throw SagaObstacle.StateWasDeleted(Id);

    /// <summary>Replaces the state.</summary>
    /// <param name="tx">The transaction.</param>
    /// <param name="state">The new state.</param>
    /// <param name="isInput">false if the state comes from stored data, so that no limit applies.</param>
    public void SetState(Transaction tx, object state, bool isInput)
        => tx.Records.Write(new RecordWrite(writer.State, Id, writer.State.Serialize(state)) { IsInput = isInput });

    /// <summary>Runs code of the application and its commit inside the middleware, with the headers of the saga's start.</summary>
    public Task RunPipelineAsync(WorkKind kind, IServiceProvider scope, Func<Task> workAsync)
    {
        var pipeline = delivery.Group.Pipeline;
        if (pipeline.IsEmpty)
        {
            return workAsync();
        }

        var context = new WorkContext
        {
            Kind = kind,
            Name = writer.Definition.Name,
            Id = Id,
            Type = writer.Definition.State,
            Headers = Saga.Headers ?? StreamFields.NoHeaders,
            CancellationToken = delivery.Token,
        };

        // The time limit pauses during the commit of a step, but middleware must not run without one.
        delivery.Run.Limit.ResumeTimer();
        return pipeline.RunToCommitAsync(scope, context, WorkAsync, delivery.Group.Logger);

        async Task WorkAsync()
        {
            try
            {
                await workAsync().ConfigureAwait(false);
            }
            finally
            {
                delivery.Run.Limit.ResumeTimer();
            }
        }
    }

    /// <summary>Commits a change, unless the saga has moved on from where this delivery has seen it.</summary>
    public Task CommitAsync(SagaWrite writeAsync, CancellationToken cancellationToken)
    {
        var seen = Saga;
        return CommitAnywayAsync(WriteIfCurrentAsync, cancellationToken);

        Task WriteIfCurrentAsync(Transaction tx, SagaRecord saga)
        {
            var isCurrent = saga.Tag == seen.Tag && saga.Visit == seen.Visit;
            return isCurrent ? writeAsync(tx, saga) : Task.CompletedTask;
        }
    }

    /// <summary>Commits a change that reads nothing, even if the step's time limit has cancelled the delivery.</summary>
    public Task CommitAsync(Action<SagaRules> change)
    {
        return CommitAsync(WriteAsync, CancellationToken.None);

        Task WriteAsync(Transaction tx, SagaRecord saga)
        {
            Change(tx, saga, change);
            return Task.CompletedTask;
        }
    }

    /// <summary>Logs an obstacle, and commits that the saga is stuck.</summary>
    public Task GetStuckAsync(SagaObstacle obstacle, ILogger logger)
    {
        Activity.Current.Fail(obstacle.Cause);
        logger.Log(
            Saga.Status == SagaStatus.Stuck ? LogLevel.Debug : LogLevel.Error,
            obstacle.Cause,
            "Saga {Saga} {SagaId} is stuck at step {Step}.",
            writer.Definition.Name, Id, Saga.Step);
        return CommitAsync(rules => rules.GetStuck(obstacle));
    }

    /// <summary>Commits a change, whichever step the saga is at.</summary>
    public async Task CommitAnywayAsync(SagaWrite writeAsync, CancellationToken cancellationToken)
    {
        _checkedAt = writer.Records.Clock.GetTimestamp();
        var run = await writer.Records.RunFinalAsync(delivery, RunAsync, options: null, cancellationToken).ConfigureAwait(false);
        _state = run.Commit.Writes.GetValueOrDefault(StateKey)?.Stored;
        _progress = run.Commit.Writes.GetValueOrDefault(ProgressKey)?.Stored ?? run.Read;
        Saga = _progress.Value.Value is null ? new SagaRecord() : run.Saga;

        async Task<(Commit Commit, StoredValue Read, SagaRecord Saga)> RunAsync(Transaction tx)
        {
            Assume(tx, ProgressKey, _progress);
            Assume(tx, StateKey, _state);
            tx.Input.OwnStateKey = StateKey;
            tx.Use(ProgressKey, "A step commits in the partition of its saga. Give its records the same partitions and key.");
            var stored = await tx.ReadStoredAsync(ProgressKey).ConfigureAwait(false);
            var saga = stored.Version == _progress?.Version ? Saga.Copy() : SagaRecord.Parse(stored.Value);
            await writeAsync(tx, saga).ConfigureAwait(false);
            return (tx.Commit, stored, saga);
        }
    }

    /// <summary>Applies rules to a saga that the transaction has read.</summary>
    public void Change(Transaction tx, SagaRecord saga, Action<SagaRules> change) => writer.Change(tx, Id, saga, change, this);

    private static void Assume(Transaction tx, string key, StoredValue? known)
    {
        if (known is { } value)
        {
            tx.Assume(key, value);
        }
    }

    private Task<StoredValue> ReadAsync(string key) => writer.Records.Storage.ReadAsync(key, delivery.Token);
}
