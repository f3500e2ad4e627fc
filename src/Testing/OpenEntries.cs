using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <summary>The entries that a group has not finished, indexed so that a consumer never has to walk over those that wait.</summary>
/// <remarks>Call <see cref="Refresh"/> after an entry's run has started or ended.</remarks>
internal sealed class OpenEntries(MemoryState state, StoredGroup group)
{
    private readonly Dictionary<string, HashSet<OpenEntry>> _byTenant = [];
    private readonly SortedSet<(string Tenant, int Count)> _backlogs = new(Comparer<(string, int)>.Create(CompareBacklogs));
    private readonly Dictionary<(string Partition, string Tenant, string? Lane), LinkedList<OpenEntry>> _lanes = [];
    private readonly Dictionary<(string Partition, EventFormat Format), HashSet<OpenEntry>> _unreadable = [];
    private readonly SortedSet<OpenEntry> _pending = new(OpenEntry.ById);
    private readonly DeadlineSet<OpenEntry> _retries = new();

    // The lane depends on the handlers, so these entries wait until a consumer can choose it.
    private readonly Queue<OpenEntry> _withoutLane = [];
    private long _lastNumber;

    public int Count { get; private set; }

    public IEnumerable<OpenEntry> All => _byTenant.Values.SelectMany(entries => entries);

    /// <summary>Gets the number of entries that are running or waiting for a retry.</summary>
    public int PendingCount => _pending.Count;

    public OpenEntry? OldestPending => _pending.Min;

    /// <summary>Gets the time at which the next retry is due; null if there is none.</summary>
    public DateTimeOffset? NextRetry => _retries.Next;

    /// <summary>Gets the entries that are due and first in their lanes.</summary>
    public TenantTurns Ready { get; } = new(state, group);

    /// <summary>Gets the fairness keys that have entries, starting with the largest backlog.</summary>
    public IEnumerable<string> Tenants => _backlogs.Select(backlog => backlog.Tenant).Where(tenant => tenant.Length > 0);

    public int CountOf(string tenant) => _byTenant.GetValueOrDefault(tenant)?.Count ?? 0;

    public int CountWaitingFor(EventFormat format, string partition) => _unreadable.GetValueOrDefault((partition, format))?.Count ?? 0;

    public bool IsAnyWaitingFor(EventFormat format) => _unreadable.Keys.Any(key => key.Format == format);

    public void Add(StoredEntry entry)
    {
        _lastNumber++;
        var open = new OpenEntry(entry, _lastNumber);
        _byTenant.GetOrAdd(entry.FairnessKey, () => []).Add(open);
        _withoutLane.Enqueue(open);
        UpdateCounts(entry.FairnessKey, change: 1);
    }

    public void Remove(OpenEntry open)
    {
        open.IsRemoved = true;
        _byTenant.RemoveFrom(open.Entry.FairnessKey, open);
        UpdateCounts(open.Entry.FairnessKey, change: -1);
        SetUnknownFormat(open, null);
        Refresh(open);
        LeaveLane(open);
    }

    /// <summary>Removes the entries of a tenant that are not running, and returns their number.</summary>
    public int RemoveWaiting(string tenant)
    {
        var waiting = _byTenant.GetValueOrDefault(tenant)?.Where(open => open.Run is null).ToList() ?? [];
        waiting.ForEach(Remove);
        return waiting.Count;
    }

    public void Clear()
    {
        All.ToList().ForEach(Remove);
        _withoutLane.Clear();
    }

    public void AssignLanes(Func<StoredEntry, string> chooseLane)
    {
        while (_withoutLane.TryDequeue(out var open))
        {
            if (open.IsRemoved)
            {
                continue;
            }

            open.Lane = chooseLane(open.Entry);
            if (open.Lane.Length > 0)
            {
                open.LaneNode = _lanes.GetOrAdd(LaneKeyOf(open), () => []).AddLast(open);
            }

            Refresh(open);
        }
    }

    /// <summary>Makes an entry unordered, so that the next one of its lane no longer waits for it.</summary>
    public void LeaveLane(OpenEntry open)
    {
        if (open.LaneNode is not { List: { } lane } node)
        {
            return;
        }

        lane.Remove(node);
        if (lane.First is { } first)
        {
            Refresh(first.Value);
        }
        else
        {
            _lanes.Remove(LaneKeyOf(open));
        }

        open.LaneNode = null;
        open.Lane = "";
    }

    public void SetUnknownFormat(OpenEntry open, EventFormat? format)
    {
        if (open.UnknownFormat is { } previous)
        {
            _unreadable.RemoveFrom((open.Entry.Key, previous), open);
        }

        open.UnknownFormat = format;
        if (format is not null)
        {
            _unreadable.GetOrAdd((open.Entry.Key, format), () => []).Add(open);
        }
    }

    /// <summary>Moves an entry to the indexes that match its state.</summary>
    public void Refresh(OpenEntry open)
    {
        Ready.Remove(open);
        _pending.Remove(open);
        _retries.Remove(open);
        if (open.IsRemoved)
        {
            return;
        }

        if (open.Run is not null)
        {
            _pending.Add(open);
        }
        else if (open.RetryAt > state.Now)
        {
            _pending.Add(open);
            _retries.Set(open, open.RetryAt);
        }
        else if (open.LaneNode?.Previous is null)
        {
            Ready.Add(open);
        }
    }

    /// <summary>Makes the entries ready whose delays have passed.</summary>
    public void ReleaseDue()
    {
        while (_retries.TryTakeDue(state.Now, out var open))
        {
            Refresh(open);
        }

        Ready.ReleaseDue();
    }

    private static (string Partition, string Tenant, string? Lane) LaneKeyOf(OpenEntry open)
        => (open.Entry.Key, open.Entry.FairnessKey, open.Lane);

    private static int CompareBacklogs((string Tenant, int Count) left, (string Tenant, int Count) right)
    {
        if (left.Count != right.Count)
        {
            return right.Count.CompareTo(left.Count);
        }

        return string.CompareOrdinal(left.Tenant, right.Tenant);
    }

    private void UpdateCounts(string tenant, int change)
    {
        Count += change;
        var backlog = CountOf(tenant);
        _backlogs.Remove((tenant, backlog - change));
        if (backlog > 0)
        {
            _backlogs.Add((tenant, backlog));
        }
    }
}
