using AspireRedis.Coordination;
using AspireRedis.Coordination.Diagnostics;
using AspireRedis.Coordination.Streams.Consuming;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Testing;

/// <summary>Calls the handlers of one group in one host. It follows the <see cref="DeliveryRules"/>.</summary>
[System.Diagnostics.CodeAnalysis.SuppressMessage("Design", "CA1001", Justification = "A stuck handler may outlive the consumer.")]
internal sealed class MemoryConsumer(
    MemoryState state,
    MemoryHost host,
    EventStream stream,
    EventRoute[] routes,
    ConsumerGroupOptions options,
    IMarkStore marks,
    ILogger logger) : IConsumer
{
    private readonly CancellationTokenSource _drained = new();
    private readonly Dictionary<RunningWork, Task> _running = [];
    private bool _hasStarted;

    public ConsumerGroupRegistration Registration => new(stream.Name, options.Group);

    public IEnumerable<string> Problems => [];

    public bool IsStarting => !_hasStarted && !host.HasStopped;

    public bool IsReading { get; private set; }

    public IReadOnlyCollection<RunningWork> Running => _running.Keys;

    /// <summary>Gets a value indicating whether only one instance at a time reads each partition.</summary>
    public bool IsPartitioned => stream.Parts.Count > 1;

    public bool IsFair => routes[0].HasFairnessKey;

    public ConsumerGroupOptions Options => options;

    private StoredStream Stored => state.StreamOf(stream.Name);

    public Task CreateAsync(CancellationToken cancellationToken)
    {
        state.Change(() =>
        {
            state.EnsureLayout(stream.Layout, store: true);
            Stored.CreateGroup(options.Group, options.StartAt);
            Stored.Groups[options.Group].Consumers.Add(this);
        });
        return Task.CompletedTask;
    }

    public async Task RunAsync(CancellationToken stopping)
    {
        state.Change(() =>
        {
            _hasStarted = true;
            IsReading = !stopping.IsCancellationRequested;
        });
        await Task.Delay(Timeout.Infinite, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var running = state.Change(() =>
        {
            IsReading = false;
            return Task.WhenAll(_running.Where(call => !call.Key.IsAsleep).Select(call => call.Value));
        });

        // This wait uses the real clock, because no test advances its fake clock while it disposes a host.
        await running
            .WaitAsync(options.DrainTimeout, CancellationToken.None)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _drained.CancelAsync().ConfigureAwait(false);
        state.Change(Leave);
    }

    public bool HasRoom(int runningInGroup)
    {
        if (runningInGroup >= options.MaxGroupConcurrency)
        {
            return false;
        }

        return _running.Count < options.MaxConcurrency;
    }

    public EventRoute? RouteOf(StoredEntry entry) => Array.Find(routes, route => route.EventName == entry.EventName);

    /// <summary>
    /// Returns the route of an entry that may join a batch, which only a first delivery may; otherwise, null.
    /// </summary>
    public EventRoute? BatchRouteOf(OpenEntry open)
    {
        if (open.IsRepeated || open.WasHandled)
        {
            return null;
        }

        var route = RouteOf(open.Entry);
        return route is { IsBatched: true } ? route : null;
    }

    public string? OrderingKeyOf(OpenEntry open)
    {
        var route = RouteOf(open.Entry);
        open.OrderingKey ??= new(() => route?.OrderingKeyOf?.Invoke(route.Decode(open.Entry.Fields)));
        try
        {
            return open.OrderingKey.Value;
        }
        catch (Exception)
        {
            // The delivery fails with this exception.
            return null;
        }
    }

    public void Start(StoredGroup group, OpenEntry open)
    {
        open.IsRunning = true;
        var work = new RunningWork(state, options.HandlerTimeout);
        var earlierFaults = open.ProvokedFaults;
        var isSkipped = stream.IsShared && !group.Handles(open.Entry);
        _running[work] = Background.Run(async () =>
        {
            RunningWork.Current = work;
            var failure = isSkipped ? null : await TryCallAsync(open).ConfigureAwait(false);
            state.Change(() =>
            {
                _running.Remove(work);
                open.IsRunning = false;

                // The duplicate of DeliverEventsTwice must reach the handler, so that a test sees its effects outside
                // Redis twice.
                open.IsRepeated = failure is not null;
                if (isSkipped || IsFinished(open, failure))
                {
                    Acknowledge(group, open);
                }
                else if (open.ProvokedFaults > earlierFaults && RedisFailure.IsOutage(failure))
                {
                    // A test should not have to advance its clock for each write.
                    open.RetryAt = state.Now;
                }
            });
        });
    }

    public void StartBatch(StoredGroup group, List<OpenEntry> batch)
    {
        if (batch.Count == 1)
        {
            Start(group, batch[0]);
            return;
        }

        batch.ForEach(open => open.IsRunning = true);
        var work = new RunningWork(state, options.HandlerTimeout);
        _running[work] = Background.Run(async () =>
        {
            RunningWork.Current = work;
            var isHandled = await TryCallAsync(batch).ConfigureAwait(false);
            state.Change(() =>
            {
                _running.Remove(work);
                foreach (var open in batch)
                {
                    open.IsRunning = false;
                    open.IsRepeated = !isHandled;
                    if (isHandled && IsFinished(open, failure: null))
                    {
                        Acknowledge(group, open);
                    }
                }
            });
        });
    }

    private void Acknowledge(StoredGroup group, OpenEntry open)
    {
        group.Open.Remove(open);
        if (open is { GivenUp: null, Marks: { } handled })
        {
            state.ExpireMarks(handled, options.DeduplicationPeriod);
        }
    }

    /// <summary>
    /// Leaves the unfinished entries to the other instances, which do not know when their retries are due.
    /// </summary>
    private void Leave()
    {
        if (!Stored.Groups.TryGetValue(options.Group, out var group))
        {
            return;
        }

        group.Consumers.Remove(this);
        foreach (var route in routes)
        {
            group.FormerTypes[route.EventName] = state.Now + HandledTypes.Lifetime - HandledTypes.Interval;
        }

        foreach (var open in group.Open.Where(open => open.Reader == this))
        {
            var mustBecomeIdle = !IsPartitioned && open.RetryAt > state.Now;
            open.Release(mustBecomeIdle ? state.Now + options.MinIdle : state.Now);
        }
    }

    /// <summary>
    /// Calls the handler or, if the group has given up, the give-up handler. Returns its exception; null after success.
    /// </summary>
    private async Task<Exception?> TryCallAsync(OpenEntry open)
    {
        var entry = open.Entry;
        try
        {
            var context = ContextOf(open);
            using var last = new Delivery(marks, stream.Name, entry.EventName, context, options, logger);
            if (open.GivenUp is not null && await last.TryResumeAsync(_drained.Token).ConfigureAwait(false))
            {
                open.Attempts = open.Attempts with { GivenUp = null };
                open.Marks = last.Marks.Keys;
                return null;
            }

            var route = RouteOf(entry)
                ?? throw new StreamDecodeException(
                    $"unknown event type '{entry.EventName}'") { IsNewerVersion = stream.IsShared };

            if (open.GivenUp is null)
            {
                // This throws if the ordering key could not be determined.
                _ = open.OrderingKey!.Value;
            }

            using var delivery = new Delivery(marks, stream.Name, entry.EventName, context, options, logger)
            {
                Event = route.Decode(entry.Fields),
                IsGivingUp = open.GivenUp is not null,
                IsRepeated = open.IsRepeated || route.IsBatched,
                FaultAfterWrite = state.FailAfterEachWrite ? FaultOfNextAttempt(open) : null,
            };
            var handlerAsync = route.HandleAsync;
            if (open.GivenUp is { } reason)
            {
                handlerAsync = (_, token) => route.GiveUpAsync?.Invoke(delivery, reason.Text, token) ?? Task.CompletedTask;
            }

            await CallAsync(handlerAsync, delivery).ConfigureAwait(false);
            open.Marks ??= delivery.MayHaveMarks ? delivery.Marks.Keys : null;
            return null;
        }
        catch (Exception e)
        {
            return e is StreamDecodeException && open.GivenUp is not null ? null : e;
        }
    }

    /// <summary>Calls a batch handler. Returns false if each entry must be delivered again by itself.</summary>
    private async Task<bool> TryCallAsync(List<OpenEntry> batch)
    {
        try
        {
            var route = RouteOf(batch[0].Entry)!;

            // This throws if an ordering key could not be determined.
            batch.ForEach(open => _ = open.OrderingKey!.Value);
            var deliveries = batch.ConvertAll(
                open => new Delivery(marks, stream.Name, route.EventName, ContextOf(open), options, logger)
            {
                Event = route.Decode(open.Entry.Fields),
                FaultAfterWrite = state.FailAfterEachWrite ? FaultOfNextAttempt(open) : null,
            });
            var isHandled = await BatchDelivery.RunAsync(deliveries, route, CallAsync, _drained.Token)
                .ConfigureAwait(false);
            foreach (var (open, delivery) in batch.Zip(deliveries))
            {
                open.Marks = delivery.MayHaveMarks ? delivery.Marks.Keys : null;
            }

            return isHandled;
        }
        catch (Exception e)
        {
            BatchDelivery.LogFailure(logger, e, options.Group, stream.Name, batch.Count);
            return false;
        }
    }

    private Task CallAsync(Func<Delivery, CancellationToken, Task> handlerAsync, Delivery delivery)
    {
        return delivery.CallAsync(handlerAsync, state.Clock, onOverdue: null, _drained.Token);
    }

    private EventContext ContextOf(OpenEntry open) => new(
        StreamFields.Find(open.Entry.Fields, StreamFields.RawEventId)!)
    {
        OccurredAt = StreamFields.OccurredAtOf(open.Entry.Id, open.Entry.Fields),
        DeliveryCount = open.Deliveries,
        Headers = StreamFields.HeadersOf(open.Entry.Fields),
        FairnessKey = IsFair ? open.FairnessKey : null,
        Group = options.Group,
        Epoch = open.Epoch,
        Stream = open.Entry.Key,
        EntryId = open.Entry.Id,
    };

    /// <summary>
    /// Returns a function that loses one reply. Each attempt completes one more write than the one before.
    /// </summary>
    private static Func<Exception?> FaultOfNextAttempt(OpenEntry open)
    {
        var writesLeft = open.ProvokedFaults + 1;
        return () =>
        {
            if (Interlocked.Decrement(ref writesLeft) != 0)
            {
                return null;
            }

            open.ProvokedFaults++;
            return new RedisOutcomeUnknownException(new TimeoutException("The test has set FailAfterEachWrite."));
        };
    }

    /// <summary>Records the outcome of a call. Returns false if the entry needs another one.</summary>
    private bool IsFinished(OpenEntry open, Exception? failure)
    {
        if (failure is null)
        {
            return IsFinishedAfterSuccess(open);
        }

        var age = state.Now - StreamFields.AppendedAt(open.Entry.Id);
        if (failure is StreamDecodeException { IsNewerVersion: true } && age < options.NewerVersionsWait)
        {
            open.Release(state.Now + options.MinIdle);
            return false;
        }

        var decision = options.Decide(open.Attempts, failure, _drained.IsCancellationRequested);
        if (decision.BlamesEvent)
        {
            logger.LogWarning(
                failure, "Group {Group} failed to handle entry {EntryId} of {Stream}, delivery {Delivery}.",
                options.Group, open.Entry.Id, stream.Name, open.Deliveries);
        }

        open.Attempts = decision.Attempts;
        switch (decision.Outcome)
        {
            case EntryOutcome.DeadLettered:
                DeadLetter(open);
                return true;

            case EntryOutcome.GivenUp:
                // The give-up handler runs next.
                open.ProvokedFaults = 0;
                open.WasHandled = false;
                return false;

            default:
                ScheduleRetry(open, decision);
                return false;
        }
    }

    private bool IsFinishedAfterSuccess(OpenEntry open)
    {
        var needsDuplicate = state.DeliverEventsTwice && !open.WasHandled;
        open.WasHandled = true;
        if (needsDuplicate)
        {
            if (state.DuplicateDelay > TimeSpan.Zero && open.GivenUp is null)
            {
                open.Release(state.Now + state.DuplicateDelay);
            }

            return false;
        }

        if (open.GivenUp is not null)
        {
            DeadLetter(open);
        }

        return true;
    }

    private void ScheduleRetry(OpenEntry open, DeliveryDecision decision)
    {
        // No delivery crashes in memory, so only the next one is open.
        open.Attempts = open.Attempts with { Deliveries = open.Attempts.Ended + 1 };

        // Production shortens this delay at random. A test gets the maximum, so that it is repeatable.
        open.RetryAt = state.Now + decision.Delay;
        Stored.Groups.GetValueOrDefault(options.Group)?.Hold(open, decision.Scope);
        if (open.OrderingKey is { IsValueCreated: false })
        {
            // The key could not be determined. The retry tries again.
            open.OrderingKey = null;
        }
    }

    private void DeadLetter(OpenEntry open)
    {
        var entry = open.Entry;
        var reason = open.GivenUp!;
        var letter = new DeadLetter(
            Stored.NextDeadLetterId(), stream.Name, options.Group, entry.Id, reason.Text, reason.Deliveries, state.Now,
            StreamFields.ToText(entry.Fields))
        {
            StackTrace = reason.StackTrace,
        };
        Stored.DeadLetters.Add(new StoredDeadLetter(letter, entry));
        logger.LogError(
            "Entry {EntryId} of {Stream} became a dead letter: {Reason}.", entry.Id, stream.Name, reason.Text);
    }
}
