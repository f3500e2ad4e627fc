using AspireRedis.Coordination;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Testing;

/// <summary>Hands out the entries of a <see cref="StoredGroup"/> to one consumer, by the rules of <c>exchange.lua</c>.</summary>
/// <remarks>Use the properties only under the lock of <see cref="MemoryState"/>.</remarks>
internal sealed class MemoryQueue(MemoryState state, MemoryHost host, GroupContext group) : IEventQueue
{
    // The lane of all entries that lack an ordering key, but may need one.
    private const string SharedLane = "*";

    // As in Redis, a tenant may start the runs of this period at once.
    private static readonly TimeSpan s_burst = TimeSpan.FromMilliseconds(100);

    private readonly Dictionary<string, Assignment> _runs = [];
    private readonly Dictionary<string, int> _partNumbers = group.Stream.Parts.ToDictionary(part => part.Key, part => part.Number ?? 0);
    private Action<int>? _wake;
    private bool _isStopping;

    public bool IsReading => _wake is not null && !_isStopping;

    public int RunCount => _runs.Count;

    public IEnumerable<RunningWork> Running => _runs.Values.Select(run => run.Work);

    /// <summary>Gets a value indicating whether the consumer is starting, is running a handler, or is about to.</summary>
    public bool IsBusy => (_wake is null && !host.HasStopped) || Running.Any(work => !work.IsAsleep) || Ready().Count > 0;

    private StoredStream Stream => state.StreamOf(group.Stream.Name);

    private StoredGroup Stored => Stream.Groups[group.Name];

    public Task CreateAsync(CancellationToken cancellationToken)
    {
        var backlog = state.Change(() =>
        {
            state.EnsureLayout(group.Stream.Layout, store: false);
            var isNew = Stream.CreateGroup(group.Name, group.Options.StartAt);
            Stored.Consumers.Add(this);
            return isNew ? Stored.Open.Count : 0;
        });
        group.LogCreation(group.Stream.Name, backlog);
        return Task.CompletedTask;
    }

    public async Task WatchAsync(Action<int> wake, CancellationToken stopped)
    {
        state.Change(() => _wake = wake);
        await Task.Delay(Timeout.Infinite, stopped).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        state.Change(() =>
        {
            _isStopping = true;
            EndRuns();
            Stored.Consumers.Remove(this);
        });
    }

    public Task<ExchangeReply> ExchangeAsync(ExchangeRequest request, CancellationToken cancellationToken)
        => state.CallAsync(() => Exchange(request), cancellationToken);

    public bool Reads(string key) => _partNumbers.ContainsKey(key);

    public void EndRuns() => _runs.Values.ToList().ForEach(End);

    public void WakeIfReady()
    {
        // Redis reports a pause with the next heartbeat. A test with a fake clock could not wait for that.
        foreach (var held in _runs.Values)
        {
            held.Run.IsPaused |= Stored.IsPaused || Stored.PausedTenants.Contains(held.Entries[0].Entry.FairnessKey);
        }

        foreach (var line in Ready())
        {
            // If the publisher is partitioned differently, no key matches. The consumer's next call then reports the mismatch.
            _wake!(_partNumbers.GetValueOrDefault(line.Key.Partition));
        }
    }

    private ExchangeReply Exchange(ExchangeRequest request)
    {
        state.EnsureLayout(group.Stream.Layout, store: false);
        var part = group.Stream.Parts[request.Partition];
        _isStopping |= request.IsStopping;
        foreach (var report in request.Reports)
        {
            Settle(report);
        }

        // No test advances its fake clock while it disposes a host, so a sleeping handler would never end.
        var unwanted = _runs.Values
            .Where(held => held.Run.Part == part)
            .Where(held => request.Held?.Contains(held.Run.Id) == false || (_isStopping && held.Work.IsAsleep));
        unwanted.ToList().ForEach(End);
        var lost = request.Held?.Except(_runs.Keys).ToList() ?? [];

        List<EventRun> runs = [];
        while (runs.Count < request.Workers && ChooseNext(part) is { } next)
        {
            runs.Add(Start(part, BatchOf(next)));
        }

        return new ExchangeReply(runs, lost, HasMore: false) { Unreadable = ListUnreadable(part) };
    }

    private void Settle(RunReport report)
    {
        if (!_runs.TryGetValue(report.Run.Id, out var held))
        {
            return;
        }

        foreach (var (open, decision) in held.Entries.Zip(report.Decisions))
        {
            if (open.Run == held.Run)
            {
                Stored.Settle(open, decision, group.Options);
            }
        }

        if (report.IsFinal)
        {
            End(held);
        }
    }

    /// <summary>Takes a run away from the consumer. Its unsettled entries return to the queue.</summary>
    private void End(Assignment held)
    {
        _runs.Remove(held.Run.Id);
        state.Hashes[held.Run.Fence.Key].Remove(held.Run.Id);
        TenantOf(held.Entries[0]).Running--;
        foreach (var open in held.Entries.Where(open => open.Run == held.Run))
        {
            open.Run = null;
            open.IsRepeated = true;
            Stored.Open.Refresh(open);
        }
    }

    private List<UnreadableEvents> ListUnreadable(StreamPart part)
    {
        List<UnreadableEvents> unreadable = [];
        foreach (var (format, until) in Stored.UnknownFormats)
        {
            unreadable.Add(new(format, Stored.Open.CountWaitingFor(format, part.Key), IsExpired: until <= state.Now));
            if (group.Routes.Knows(format) && !Stored.Open.IsAnyWaitingFor(format))
            {
                Stored.UnknownFormats.Remove(format);
            }
        }

        return unreadable;
    }

    private StoredTenant TenantOf(OpenEntry open) => Stored.TenantOf(open.Entry.FairnessKey);

    private string ChooseLane(StoredEntry entry)
    {
        string? hash = StreamFields.Find(entry.Fields, StreamFields.RawOrderingHash);
        var route = group.Routes.Of(entry.Fields);
        if (route?.Type.OrderingKeyOf is null)
        {
            hash ??= StreamFields.Find(entry.Fields, StreamFields.RawHistoryHash);
        }

        var isUnordered = route is null ? group.Routes.Skips(group.Stream.EventNameOf(entry.Fields)!) : route.Type.OrderingKeyOf is null;
        return hash ?? (isUnordered ? "" : SharedLane);
    }

    /// <summary>Returns the lines from which this consumer could start its next run in each partition.</summary>
    private List<ReadyLine> Ready()
    {
        if (!IsReading || group.IsSuspended || Stored.Open.Count == 0 || Stored.IsPaused || Stored.HeldUntil > state.Now)
        {
            return [];
        }

        var isGroupAtLimit = group.Options.MaxGroupConcurrency is { } limit && Stored.RunsInAllStreams >= limit;
        if (_runs.Count >= group.Options.MaxConcurrency || isGroupAtLimit)
        {
            return [];
        }

        Stored.Open.AssignLanes(ChooseLane);
        return Stored.Open.Ready.FirstLines(MayDeliver, line => !IsAtLimit(line.Key.Tenant));
    }

    /// <summary>Returns true unless the entries of a format must wait for another instance.</summary>
    private bool MayDeliver(EventFormat? format)
        => format is null || group.Routes.Knows(format) || Stored.UnknownFormats[format] <= state.Now;

    private bool IsAtLimit(string tenant)
        => tenant.Length > 0 && group.Routes.HasFairnessKey && Stored.TenantOf(tenant).Running >= group.Options.KeyConcurrency;

    private IEnumerable<ReadyLine> LinesOf(string partition, string tenant)
        => Stored.Open.Ready.LinesOf(tenant).Where(line => line.Key.Partition == partition && MayDeliver(line.Key.Format));

    /// <summary>Chooses the first entry of the next run. Tenants take turns, and so do a tenant's retries and new events.</summary>
    private OpenEntry? ChooseNext(StreamPart part)
    {
        if (Ready().Where(line => line.Key.Partition == part.Key).MinBy(line => line.Turn) is not { } next)
        {
            return null;
        }

        var tenant = next.Key.Tenant;
        var candidates = LinesOf(part.Key, tenant).Select(line => line.First!).Order(OpenEntry.ByQueuedAt).ToList();
        var retry = candidates.Find(open => open.IsRetry);
        var newEvent = candidates.Find(open => !open.IsRetry);
        var isTurnOfRetry = Stored.RetryTurns.Remove((part.Key, tenant));
        if (retry is null || newEvent is null)
        {
            return retry ?? newEvent;
        }

        if (isTurnOfRetry)
        {
            return retry;
        }

        Stored.RetryTurns.Add((part.Key, tenant));
        return newEvent;
    }

    /// <summary>Returns the entries for one call of a handler.</summary>
    private List<OpenEntry> BatchOf(OpenEntry first)
    {
        if (group.Routes.Of(first.Entry.Fields) is not { IsBatched: true } || !first.IsBatchable)
        {
            return [first];
        }

        var size = group.Options.BatchSize;
        var eventName = first.Entry.EventName;
        var heads = LinesOf(first.Entry.Key, first.Entry.FairnessKey).SelectMany(line => line.BatchableOf(eventName).Take(size));
        var candidates = new SortedSet<OpenEntry>(heads, OpenEntry.ById);
        List<OpenEntry> batch = [];
        while (batch.Count < size && candidates.Min is { } oldest)
        {
            candidates.Remove(oldest);
            batch.Add(oldest);
            if (oldest.LaneNode?.Next?.Value is { } follower && MayJoin(follower))
            {
                candidates.Add(follower);
            }
        }

        return batch;

        bool MayJoin(OpenEntry open)
        {
            var isDue = open.Run is null && open.RetryAt <= state.Now && MayDeliver(open.UnknownFormat);
            return isDue && open.IsBatchable && open.Entry.EventName == eventName;
        }
    }

    private EventRun Start(StreamPart part, List<OpenEntry> entries)
    {
        state.RunCount++;
        var tenant = TenantOf(entries[0]);
        tenant.Running++;
        tenant.LastTurn = state.RunCount;
        if (group.Routes.Of(entries[0].Entry.Fields) is not null)
        {
            var interval = group.Options.KeyInterval;
            var earliest = interval < s_burst ? state.Now - s_burst + interval : state.Now;
            tenant.HeldUntil = (tenant.HeldUntil > earliest ? tenant.HeldUntil : earliest) + interval;
        }

        Stored.ReorderTenant(entries[0].Entry.FairnessKey);
        var work = new RunningWork(state, entries[0]);
        var run = new EventRun(group, part, $"{state.RunCount}", Stored.Generation, [.. entries.Select(Deliver)])
        {
            OnStart = work.Begin,
        };
        entries.ForEach(open => open.Run = run);
        entries.ForEach(Stored.Open.Refresh);
        state.Set(run.Fence, new StoredValue(EventRun.FenceVersion, ReadOnlyMemory<byte>.Empty));
        _runs.Add(run.Id, new Assignment(run, entries, work));
        return run;
    }

    private QueuedEvent Deliver(OpenEntry open)
    {
        open.HasProvokedFault = false;
        Stored.Open.SetUnknownFormat(open, null);
        if (open.Lane == SharedLane && ChooseLane(open.Entry).Length == 0)
        {
            Stored.Open.LeaveLane(open);
        }

        return new QueuedEvent(open.Entry.Id, open.Entry.Fields, open.Lane!, open.Attempts, open.IsRepeated);
    }

    private sealed record Assignment(EventRun Run, List<OpenEntry> Entries, RunningWork Work);
}
