using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Takes entries from the queues of their fairness keys, and only as many as there are free workers.</summary>
/// <remarks>
/// All waiting entries stay in Redis, also those that wait for a retry. <c>take-turns.lua</c> serves the keys
/// round-robin, and enforces their limits and the event order for all instances. One loop calls it, and passes the
/// results of earlier entries along.
/// </remarks>
internal sealed class FairReader : EntrySource
{
    // Each result takes four script arguments, and some managed Redis services allow only 3,999.
    private const int MaxResults = 500;

    private static readonly RedisScript s_takeTurns = RedisScript.Load<FairReader>("take-turns");

    private readonly InFlightEntries _inFlight;
    private readonly Dispatcher _dispatcher;
    private readonly PendingEntries _pending;
    private readonly WakeUps _wakeUps;
    private readonly EventRoutes _routes;
    private readonly RedisKey[] _keys;
    private readonly string _eventTypes;
    private readonly ConcurrentQueue<Result> _results = new();

    // The results stay here until Redis has confirmed them.
    private readonly List<Result> _sending = [];
    private readonly Dictionary<InFlightEntry, RedisValue> _tickets = [];

    private int _awaitingPermit;

    public FairReader(
        GroupContext group,
        InFlightEntries inFlight,
        Dispatcher dispatcher,
        PendingEntries pending,
        WakeUps wakeUps,
        EventRoutes routes)
        : base(group)
    {
        _inFlight = inFlight;
        _dispatcher = dispatcher;
        _pending = pending;
        _wakeUps = wakeUps;
        _routes = routes;
        _keys = StreamKeys.QueuesOf(group.Stream, group.Options.Group, group.Epoch);

        var isOrdered = new JsonObject();
        foreach (var route in routes.All)
        {
            isOrdered[route.EventName] = route.OrderingKeyOf is not null;
        }

        _eventTypes = isOrdered.ToJsonString();
        inFlight.OnRemoved = OnRemoved;
    }

    public override Task RedeliverAsync(CancellationToken stopping)
    {
        return Group.RepeatAsync("remove old consumers", _pending.ForgetConsumersAsync, stopping);
    }

    public override void Retry(InFlightEntry entry, DeliveryDecision decision)
    {
        entry.WaitForRetry(Group.Clock.GetTimestamp());
        var kind = decision.Scope == RetryScope.FairnessKey ? "hold" : "retry";
        Report(new Result(kind, entry, decision.DelayWithJitter()));
    }

    public override void RetryNow(string entryId)
    {
        if (StreamEntryId.IsValid(entryId))
        {
            Report(new Result("now", Entry: null) { Subject = entryId });
        }
    }

    public override async Task ReleaseAsync(CancellationToken cancellationToken)
    {
        await _pending.ReleaseUnstartedAsync("0-0", cancellationToken).ConfigureAwait(false);
        do
        {
            CollectResults();
            var started = _tickets.Keys.Where(entry => entry.State != EntryState.Queued);
            await Group.EvaluateAsync(s_takeTurns, _keys, ArgumentsOf(count: 0, started), cancellationToken)
                .ConfigureAwait(false);
            ForgetSentResults();
        }
        while (!_results.IsEmpty);
    }

    protected override async Task ReadAsync(CancellationToken stopping)
    {
        var commands = await Group.CommandsAsync(stopping).ConfigureAwait(false);
        await _pending.LearnSizeAsync(stopping).ConfigureAwait(false);

        var mustRecover = true;
        var recoveredAt = Group.Clock.GetTimestamp();
        while (commands == await Group.CommandsAsync(stopping).ConfigureAwait(false))
        {
            if (Group.Clock.GetElapsedTime(recoveredAt) >= Group.Options.MinIdle / 3)
            {
                await _pending.LearnSizeAsync(stopping).ConfigureAwait(false);
                mustRecover = true;
                recoveredAt = Group.Clock.GetTimestamp();
            }

            var wakeUp = _wakeUps.Next(WakeUps.Entries);
            var turn = await TakeTurnsAsync(commands, mustRecover).ConfigureAwait(false);
            await DispatchAsync(turn, commands, stopping).ConfigureAwait(false);

            mustRecover = turn.HasMoreToRecover;
            if (!turn.HasMoreToSort && _results.IsEmpty)
            {
                await Group.SleepAsync(wakeUp, SleepFor(turn.MillisecondsUntilDue), stopping).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Sends the collected results, and takes an entry for each free worker.</summary>
    private async Task<TurnReply> TakeTurnsAsync(DedicatedConnection commands, bool mustRecover)
    {
        CollectResults();
        var free = CountFreeWorkers();
        var count = free > 0 ? _inFlight.CountToRead(free) : 0;
        var arguments = ArgumentsOf(count, mustRecover ? _tickets.Keys : null);

        var reply = await AssignAsync(commands, s_takeTurns, _keys, arguments).ConfigureAwait(false);

        ReportSuccess();
        ForgetSentResults();
        return new TurnReply(reply);
    }

    /// <summary>Returns the number of entries that could start soon. A taken entry can no longer be overtaken or paused.</summary>
    private int CountFreeWorkers()
    {
        if (Group.Hold.IsActive)
        {
            return 0;
        }

        var ended = _sending.Count(result => result.Entry is not null);
        var free = Group.Options.MaxConcurrency - _tickets.Count + ended;
        return Math.Min(free, Group.Options.MaxAwaitingPermit - Volatile.Read(ref _awaitingPermit));
    }

    private TimeSpan SleepFor(long millisecondsUntilDue)
    {
        var isBusy = CountFreeWorkers() <= 0;
        if (isBusy || millisecondsUntilDue < 0)
        {
            return PollInterval;
        }

        return TimeSpan.FromMilliseconds(Math.Min(millisecondsUntilDue, PollInterval.TotalMilliseconds));
    }

    private void OnRemoved(InFlightEntry entry)
    {
        if (entry.State != EntryState.WaitingForRetry)
        {
            Report(new Result("done", entry));
        }
    }

    private void OnPermit()
    {
        Interlocked.Decrement(ref _awaitingPermit);
        _wakeUps.Wake(WakeUps.Entries);
    }

    private void Report(Result result)
    {
        result.Entry?.EndWaitForPermit();
        _results.Enqueue(result);
        _wakeUps.Wake(WakeUps.Entries);
    }

    private void CollectResults()
    {
        while (_sending.Count < MaxResults && _results.TryDequeue(out var result))
        {
            _sending.Add(result);
        }
    }

    /// <param name="count">The number of entries to take.</param>
    /// <param name="kept">
    /// The entries that this instance keeps while the script requeues abandoned ones; null to skip this recovery.
    /// </param>
    private RedisValue[] ArgumentsOf(int count, IEnumerable<InFlightEntry>? kept)
    {
        var options = Group.Options;

        // Only one instance reads a partition, so the entries of all other instances are abandoned.
        var minIdle = Group.Fence is null ? (long)options.MinIdle.TotalMilliseconds : 0;
        var keptIds = kept?.Select(entry => entry.Id) ?? [];
        List<RedisValue> arguments =
        [
            Group.Name,
            Group.Consumer,
            count,
            options.KeyConcurrency,
            options.KeyInterval.TotalMilliseconds,
            _eventTypes,
            kept is null ? -1 : minIdle,
            string.Join(' ', keptIds),
        ];
        foreach (var result in _sending)
        {
            arguments.Add(result.Kind);
            arguments.Add(result.Entry is null ? result.Subject : _tickets[result.Entry]);
            arguments.Add(result.Delay.TotalMilliseconds);
            arguments.Add(result.IsRetry ? result.Entry!.Attempts.ToRecord() : result.NewQueue);
        }

        return [.. arguments];
    }

    private void ForgetSentResults()
    {
        foreach (var result in _sending)
        {
            if (result.Entry is null)
            {
                continue;
            }

            _tickets.Remove(result.Entry);
            if (result.IsRetry)
            {
                _inFlight.Remove(result.Entry);
                Group.Signal(ConsumerSignal.RetryScheduled);
            }
        }

        _sending.Clear();
    }

    private Task DispatchAsync(TurnReply turn, DedicatedConnection commands, CancellationToken stopping)
    {
        Group.ReportDeleted(turn.DeletedIds);
        StreamMetrics.Reclaimed.Add(turn.Recovered, Group.Tags);
        StreamMetrics.Retries.Add(turn.Retries, Group.Tags);

        List<StreamEntryReply> entries = [];
        Dictionary<string, RedisValue> tickets = [];
        foreach (var (entry, ticket) in turn.Entries.Zip(turn.Tickets))
        {
            if (!TryMove(entry, ticket))
            {
                entries.Add(entry);
                tickets.Add(entry.Id, ticket);
            }
        }

        var added = _inFlight.Add([.. entries], commands, isFair: true);
        foreach (var entry in added)
        {
            Track(entry, tickets[entry.Id]);
        }

        return _dispatcher.AddAsync(added, stopping);
    }

    /// <summary>Moves an entry that was published without a fairness key to the queue of its key.</summary>
    /// <remarks>Otherwise, all tenants with such entries would share one queue, and wait for each other's retries.</remarks>
    private bool TryMove(StreamEntryReply entry, RedisValue ticket)
    {
        if (KeyOf(ticket).Length > 0 || _routes.Of(entry.Fields)?.FindQueue(entry.Fields) is not { } queue)
        {
            return false;
        }

        Report(new Result("move", Entry: null) { Subject = ticket, NewQueue = $"{queue.Key}\0{queue.Lane}" });
        return true;
    }

    private void Track(InFlightEntry entry, RedisValue ticket)
    {
        _tickets.Add(entry, ticket);
        entry.FairnessKey = KeyOf(ticket);
        if (Group.Limits is not null)
        {
            Interlocked.Increment(ref _awaitingPermit);
            entry.OnPermit = OnPermit;
        }
    }

    private static string KeyOf(RedisValue ticket) => ticket.ToString().Split('\0')[0];

    /// <summary>The reply of <c>take-turns.lua</c>.</summary>
    private sealed class TurnReply(RedisResult reply)
    {
        public StreamEntryReply[] Entries { get; } = StreamEntryReply.ParseAll(reply[0]);

        public RedisValue[] Tickets => (RedisValue[])reply[1]!;

        public string[] DeletedIds => (string[])reply[2]!;

        public long MillisecondsUntilDue => (long)reply[3];

        public long Recovered => (long)reply[4];

        public long Retries => (long)reply[5];

        public bool HasMoreToRecover => (bool)reply[6];

        public bool HasMoreToSort => (bool)reply[7];
    }

    /// <summary>The arguments of <c>record_result</c> in <c>take-turns.lua</c>.</summary>
    private sealed record Result(string Kind, InFlightEntry? Entry, TimeSpan Delay = default)
    {
        /// <summary>
        /// Gets the entry id or the ticket (see <c>key-queues.lua</c>) if the entry is not in flight.
        /// </summary>
        public RedisValue Subject { get; init; }

        public RedisValue NewQueue { get; init; } = RedisValue.EmptyString;

        public bool IsRetry => Kind is "retry" or "hold";
    }
}
