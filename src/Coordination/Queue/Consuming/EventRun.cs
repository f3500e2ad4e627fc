using System.Diagnostics;

namespace AspireRedis.Coordination.Queue;

/// <summary>A few events of one tenant, which one worker handles in order. Safe for concurrent use.</summary>
/// <remarks>The worker records the outcomes here, and the consumer reports them to the queue.</remarks>
internal sealed class EventRun(GroupContext group, StreamPart part, string id, long generation, QueuedEvent[] events)
{
    /// <summary>The version that <see cref="Fence"/> has while the run belongs to its consumer.</summary>
    public const string FenceVersion = "0000000000000000";

    /// <summary>The age at which a run returns its unstarted events, so that a slow handler does not hold them back.</summary>
    public static readonly TimeSpan MaxAge = TimeSpan.FromMilliseconds(50);

    // A pause must take effect within this time.
    private static readonly TimeSpan s_maxPauseDelay = TimeSpan.FromSeconds(2);

    private readonly Lock _lock = new();
    private readonly long _receivedAt = Stopwatch.GetTimestamp();
    private readonly DeliveryDecision[] _decisions = new DeliveryDecision[events.Length];
    private HashSet<string>? _stoppedLanes;
    private TaskCompletionSource? _saving;
    private RunReport? _confirmed;
    private int _next;

    // Counts the changes that the queue must learn of.
    private int _version;

    public string Id => id;

    public StreamPart Part => part;

    /// <inheritdoc cref="EventContext.Generation"/>
    public long Generation => generation;

    public IReadOnlyList<QueuedEvent> Events => events;

    /// <summary>Gets the fairness key of the events; null or empty if they have none.</summary>
    public string? Tenant => events[0].Field(StreamFields.RawFairnessKey);

    /// <summary>Gets the run's record in the queue, which each commit in the partition checks.</summary>
    public HashField Fence { get; } = new(StreamKeys.RunsOf(part.Key, group.Name), id);

    /// <summary>Gets or sets the permit of <see cref="ConsumerGroupOptions.MaxGroupConcurrency"/>, if there is one.</summary>
    public IDisposable? Permit { get; set; }

    /// <summary>Gets a callback that runs in the worker's context. Only the queue in memory has one.</summary>
    /// <remarks>The worker disposes the result at the end of the run.</remarks>
    public Func<IDisposable>? OnStart { get; init; }

    public AttemptLimit Limit { get; } = new(group.Clock);

    /// <summary>Gets or sets the delivery that an event handler is working on; null for other kinds of work.</summary>
    public Delivery? CurrentHandler { get; set; }

    public bool HasEnded { get; private set; }

    /// <summary>Gets a value indicating whether the shutdown has cancelled the handler, which may still clean up.</summary>
    public bool IsCancelledByShutdown { get; private set; }

    /// <summary>Gets a value indicating whether <see cref="CutOff"/> has cancelled the run, and no instance has taken it over.</summary>
    public bool IsCutOff { get; private set; }

    /// <summary>Gets or sets a value indicating whether the group or tenant was paused.</summary>
    public bool IsPaused { get; set; }

    /// <summary>Gets or sets the time at which the queue was last asked for <see cref="IsPaused"/>, by the stopwatch.</summary>
    public TimeSpan PauseCheckedAt { get; set; } = Stopwatch.GetElapsedTime(0);

    /// <summary>Gets a value indicating whether the run is paused, or has had no heartbeat that could report a pause.</summary>
    public bool MayBePaused => IsPaused || Stopwatch.GetElapsedTime(0) - PauseCheckedAt > s_maxPauseDelay;

    /// <summary>Gets a value indicating whether an unfinished event has an ordering key or a shared concurrency limit.</summary>
    public bool IsExclusive
    {
        get
        {
            var hasTenantLimit = group.Routes.HasFairnessKey && Tenant is { Length: > 0 };
            if (hasTenantLimit || group.Options.MaxGroupConcurrency is not null)
            {
                return true;
            }

            lock (_lock)
            {
                var unfinished = events.Where((_, index) => _decisions[index].Outcome == EntryOutcome.Running);
                return unfinished.Any(queued => queued.Lane.Length > 0);
            }
        }
    }

    /// <summary>Gets a value indicating whether the queue has stored the outcomes of all events.</summary>
    public bool IsSettled => _confirmed is { IsFinal: true };

    public bool NeedsReport => _version > (_confirmed?.Version ?? 0);

    /// <summary>Gets a value indicating whether unstarted events may have to return to the queue at <see cref="MaxAge"/>.</summary>
    public bool MayStall => events.Length > 1 && _version == 0;

    public TimeSpan Age => Stopwatch.GetElapsedTime(_receivedAt);

    /// <summary>Returns the events for the next call of a handler. Returns none at the end.</summary>
    public ArraySegment<QueuedEvent> TakeNext()
    {
        lock (_lock)
        {
            CurrentHandler = null;

            // The rate limits count runs, so a run may then make only one call.
            if (_next > 0 && (group.Options.HasRateLimit || Limit.Token.IsCancellationRequested || Age > MaxAge))
            {
                ReturnRest();
            }

            while (_next < events.Length && IsStopped(events[_next]))
            {
                ReturnNext();
            }

            if (_next == events.Length)
            {
                return [];
            }

            var first = _next;
            var batchRoute = group.Routes.BatchRouteOf(events[first]);
            do
            {
                _next++;
            }
            while (batchRoute is not null && MayJoinBatch(batchRoute));

            return new ArraySegment<QueuedEvent>(events, first, _next - first);
        }
    }

    /// <summary>Recognizes a cancellation or a timeout, and applies a retry policy: by default, the group's.</summary>
    public DeliveryDecision Decide(EntryAttempts attempts, Exception failure, RetryPolicy? retries = null)
    {
        failure = Limit.Explain(failure);
        retries ??= group.Options.Retries;
        if (Limit.IsInterrupted)
        {
            return new DeliveryDecision(EntryOutcome.Cancelled, attempts, Cause: failure);
        }

        return retries.Decide(attempts, failure, group.Store.Storage);
    }

    /// <summary>Records the outcome of an event. Unless it was a success, the rest of its lane returns to the queue.</summary>
    public void Finish(int index, DeliveryDecision decision)
    {
        lock (_lock)
        {
            if (HasEnded)
            {
                return;
            }

            _decisions[index] = NoteCompensation(events[index], decision);
            if (decision.Scope != RetryScope.Event)
            {
                ReturnRest();
            }
            else if (!decision.IsAcknowledged && events[index].Lane is { Length: > 0 } lane)
            {
                _stoppedLanes ??= [];
                _stoppedLanes.Add(lane);
            }
        }
    }

    /// <summary>Returns the events of a failed batch to the queue, without counting a failure.</summary>
    /// <remarks>A report must never return an event while a later one of its lane still runs, so this is one step.</remarks>
    public void DeferRunning()
    {
        lock (_lock)
        {
            foreach (var index in RunningIndexes())
            {
                Finish(index, new DeliveryDecision(EntryOutcome.Deferred, events[index].Attempts));
            }
        }
    }

    /// <summary>Ends a run that has not started, and makes its tenant wait.</summary>
    public void HoldTenant(TimeSpan delay)
    {
        lock (_lock)
        {
            ReturnRest();
            var later = new RetryLaterException(delay, RetryScope.FairnessKey);
            Finish(0, group.Options.Retries.Decide(events[0].Attempts, later, group.Store.Storage));
        }

        End();
    }

    /// <summary>Returns a task that completes when the queue has stored the attempts of a running event.</summary>
    public Task SaveAsync(int index, EntryAttempts attempts)
    {
        lock (_lock)
        {
            Finish(index, new DeliveryDecision(EntryOutcome.Running, attempts));
            ReturnRest();
            _version++;
            _saving = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            return _saving.Task.WaitAsync(Limit.Token);
        }
    }

    /// <summary>Gives up all events except those whose handler is running.</summary>
    public void Shorten()
    {
        lock (_lock)
        {
            if (_version == 0)
            {
                ReturnRest();
                _version++;
            }
        }
    }

    public void Cancel()
    {
        lock (_lock)
        {
            if (HasEnded)
            {
                return;
            }

            Shorten();
            Limit.Interrupt();
        }
    }

    public void CancelForShutdown()
    {
        lock (_lock)
        {
            IsCancelledByShutdown |= !Limit.Token.IsCancellationRequested;
            Cancel();
        }
    }

    /// <summary>Cancels the handler, because another instance may soon get its event or its permit.</summary>
    /// <returns>false if the run was already cancelled or has ended; otherwise, true.</returns>
    public bool CutOff()
    {
        lock (_lock)
        {
            if (HasEnded || Limit.Token.IsCancellationRequested)
            {
                return false;
            }

            IsCutOff = true;
            Cancel();
            return true;
        }
    }

    /// <summary>Cancels the handler, because the queue has taken its events away.</summary>
    public void Lose()
    {
        lock (_lock)
        {
            IsCutOff = false;
            Cancel();
        }
    }

    /// <summary>Frees the worker. A handler that is still running counts as cancelled or timed out, unless it has committed.</summary>
    public void End()
    {
        lock (_lock)
        {
            if (HasEnded)
            {
                return;
            }

            ReturnRest();
            if (RunningIndexes() is [var index])
            {
                Finish(index, DecideAbandoned(events[index].Attempts));
            }

            // Any event of a hung batch could be the cause.
            DeferRunning();
            Limit.StopTimer();
            _version++;
            HasEnded = true;
        }

        Permit?.Dispose();
    }

    public RunReport CreateReport()
    {
        lock (_lock)
        {
            return new RunReport(this, HasEnded ? _decisions : [.. _decisions], HasEnded, _version);
        }
    }

    /// <summary>Records that the queue has received a report. Returns the previous one, if there was one.</summary>
    public RunReport? Confirm(RunReport report)
    {
        lock (_lock)
        {
            if (report.Version == _version)
            {
                _saving?.TrySetResult();
            }

            return Interlocked.Exchange(ref _confirmed, report);
        }
    }

    private DeliveryDecision DecideAbandoned(EntryAttempts attempts)
    {
        if (CurrentHandler is not { HasCommitted: true } delivery)
        {
            return Decide(attempts, new OperationCanceledException());
        }

        return delivery.IsGivingUp ? delivery.DeadLettered(attempts) : delivery.Handled();
    }

    // A give-up handler that has failed, hung or crashed counts too, because it may have had a part of its effect.
    private DeliveryDecision NoteCompensation(QueuedEvent queued, DeliveryDecision decision)
    {
        if (decision is not { Outcome: EntryOutcome.DeadLettered, Attempts: { GivenUp: { } reason } attempts })
        {
            return decision;
        }

        if (reason.Cause is StreamDecodeException || group.Routes.Of(queued.Fields) is not { HasGiveUpHandler: true })
        {
            return decision;
        }

        return decision with { Attempts = attempts with { GivenUp = reason with { IsCompensated = true } } };
    }

    private List<int> RunningIndexes()
        => [.. Enumerable.Range(0, _next).Where(index => _decisions[index].Outcome == EntryOutcome.Running)];

    private bool IsStopped(QueuedEvent queued) => _stoppedLanes?.Contains(queued.Lane) == true;

    private bool MayJoinBatch(EventRoute route)
    {
        if (_next == events.Length || group.Routes.BatchRouteOf(events[_next]) != route || IsStopped(events[_next]))
        {
            return false;
        }

        // Middleware may choose the tenant of the whole batch from the headers.
        return !group.Pipeline.HasMiddleware || events[_next].HasHeadersOf(events[_next - 1]);
    }

    private void ReturnNext()
    {
        _decisions[_next] = new DeliveryDecision(EntryOutcome.Returned);
        _next++;
    }

    private void ReturnRest()
    {
        while (_next < events.Length)
        {
            ReturnNext();
        }
    }
}

/// <summary>The outcomes that a run has at one moment. Immutable.</summary>
/// <param name="Run">The run.</param>
/// <param name="Decisions">The outcome of each event, including those of earlier reports.</param>
/// <param name="IsFinal">true if the run has ended.</param>
/// <param name="Version">A number that increases with each change of the run.</param>
internal sealed record RunReport(EventRun Run, DeliveryDecision[] Decisions, bool IsFinal, int Version)
{
    public bool HasAllOutcomes => Array.TrueForAll(Decisions, decision => decision.Outcome != EntryOutcome.Running);
}
