using AspireRedis.Coordination;
using AspireRedis.Coordination.Diagnostics;
using AspireRedis.Coordination.Streams.Consuming;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Testing;

/// <summary>Calls the handlers of one group in one host. It follows the <see cref="DeliveryRules"/>.</summary>
[System.Diagnostics.CodeAnalysis.SuppressMessage("Design", "CA1001", Justification = "A stuck handler may outlive the consumer.")]
internal sealed class MemoryConsumer(
    MemoryState state, MemoryHost host, EventStream stream, EventRoute[] routes, ConsumerGroupOptions options, ILogger logger) : IConsumer
{
    private readonly CancellationTokenSource _drained = new();
    private readonly HashSet<Task> _running = [];
    private bool _hasStarted;

    public ConsumerGroupRegistration Registration => new(stream.Name, options.Group);

    public IEnumerable<string> Problems => [];

    public bool IsStarting => !_hasStarted && !host.HasStopped;

    public bool IsReading { get; private set; }

    public int Running => _running.Count;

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
        state.Change(() => (_hasStarted, IsReading) = (true, !stopping.IsCancellationRequested));
        await Task.Delay(Timeout.Infinite, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var running = state.Change(() =>
        {
            IsReading = false;
            return Task.WhenAll(_running);
        });
        // This wait uses the real clock, because no test advances its fake clock while it disposes a host.
        await running.WaitAsync(options.DrainTimeout, CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _drained.CancelAsync().ConfigureAwait(false);
        state.Change(() => Stored.Groups.GetValueOrDefault(options.Group)?.Consumers.Remove(this));
    }

    public bool HasRoom(int runningInGroup) => Running < options.MaxConcurrency && !(runningInGroup >= options.MaxGroupConcurrency);

    public EventRoute? RouteOf(StoredEntry entry) => Array.Find(routes, route => route.EventName == entry.EventName);

    public string? OrderingKeyOf(OpenEntry open)
    {
        var route = RouteOf(open.Entry)!;
        open.OrderingKey ??= new(() => route.OrderingKeyOf?.Invoke(route.Decode(open.Entry.Fields)));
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
        (open.IsPending, open.IsRunning) = (true, true);
        Task? delivery = null;
        _running.Add(delivery = Background.Run(async () =>
        {
            var failure = await TryCallAsync(open).ConfigureAwait(false);
            state.Change(() =>
            {
                _running.Remove(delivery!);
                open.IsRunning = false;
                if (IsFinished(open, failure))
                {
                    group.Open.Remove(open);
                }
            });
        }));
    }

    /// <summary>Calls the handler or, if the group has given up, the give-up handler. Returns its exception; null after success.</summary>
    private async Task<Exception?> TryCallAsync(OpenEntry open)
    {
        var (entry, route) = (open.Entry, RouteOf(open.Entry)!);
        try
        {
            // This throws if the ordering key could not be determined.
            _ = open.GivenUp is null ? open.OrderingKey!.Value : null;
            var context = new EventContext(StreamFields.Find(entry.Fields, StreamFields.RawEventId)!)
            {
                OccurredAt = StreamFields.OccurredAtOf(entry.Id, entry.Fields),
                DeliveryCount = open.Deliveries,
                Headers = StreamFields.HeadersOf(entry.Fields),
                Group = options.Group,
                Epoch = open.Epoch,
                Stream = entry.Key,
                EntryId = entry.Id,
            };
            var delivery = new Delivery(stream.Name, route.Decode(entry.Fields), context, options)
            {
                IsGivingUp = open.GivenUp is not null,
            };
            var handlerAsync = open.GivenUp is not { Reason: var reason } ? route.HandleAsync
                : (_, token) => route.GiveUpAsync?.Invoke(delivery, reason, token) ?? Task.CompletedTask;
            await options.CallAsync(handlerAsync, delivery, state.Clock, onOverdue: null, _drained.Token).ConfigureAwait(false);
            return null;
        }
        catch (Exception e)
        {
            return e is StreamDecodeException && open.GivenUp is not null ? null : e;
        }
    }

    /// <summary>Records the outcome of a call. Returns false if the entry needs another one.</summary>
    private bool IsFinished(OpenEntry open, Exception? failure)
    {
        if (failure is null)
        {
            var isRepeated = state.DeliverEventsTwice && !open.WasHandled;
            open.WasHandled = true;
            return !isRepeated && (open.GivenUp is null || DeadLetter(open, open.GivenUp.Value.Reason));
        }
        if (BlamelessDelayOf(open, failure) is { } delay)
        {
            open.RetryAt = state.Now + delay;
            return false;
        }
        logger.LogWarning(failure, "Group {Group} failed to handle entry {EntryId} of {Stream}, delivery {Delivery}.",
            options.Group, open.Entry.Id, stream.Name, open.Deliveries);
        if (options.MayRetry(failure, open.Failures + 1))
        {
            // Production shortens this delay at random. A test gets the maximum, so that it is repeatable.
            open.RetryAt = state.Now + options.RetryDelayAfter(open.Failures++);
            return false;
        }
        if (open.GivenUp is { Reason: var reason })
        {
            return DeadLetter(open, DeliveryRules.ReasonFor(reason, failure));
        }
        open.GivenUp = (DeliveryRules.ReasonFor(failure, open.Failures + 1), failure, open.Deliveries);
        (open.Failures, open.WasHandled) = (0, false);
        return false;
    }

    /// <summary>Returns the delay after an exception that does not count against the event; null for any other exception.</summary>
    private TimeSpan? BlamelessDelayOf(OpenEntry open, Exception failure) => failure switch
    {
        _ when _drained.IsCancellationRequested => TimeSpan.Zero,
        RetryLaterException later => later.Delay,
        StreamDecodeException { IsNewerVersion: true } when state.Now - StreamFields.AppendedAt(open.Entry.Id) < options.NewerVersionsWait
            => options.MinIdle,
        _ => RedisFailure.IsOutage(failure) ? options.RetryDelay : null,
    };

    private bool DeadLetter(OpenEntry open, string reason)
    {
        var (entry, (_, cause, deliveries)) = (open.Entry, open.GivenUp!.Value);
        var fields = entry.Fields.ToDictionary(field => (string)field.Name!, field => (string)field.Value!);
        Stored.DeadLetters.Add((new(Stored.NextId(), stream.Name, options.Group, entry.Id, reason, deliveries, state.Now, fields)
        {
            StackTrace = cause.ToString(),
        }, entry));
        logger.LogError("Entry {EntryId} of {Stream} became a dead letter: {Reason}.", entry.Id, stream.Name, reason);
        return true;
    }
}
