using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <summary>Sorts the ready entries of a group by the turns of their tenants. Paused and throttled tenants take no turns.</summary>
internal sealed class TenantTurns(MemoryState state, StoredGroup group)
{
    private static readonly Comparer<ReadyLine> s_order
        = Comparer<ReadyLine>.Create((left, right) => Nullable.Compare(left.Turn, right.Turn));

    private readonly Dictionary<string, List<ReadyLine>> _byTenant = [];
    private readonly DeadlineSet<ReadyLine> _held = new();

    // Each format has its own order, because only some consumers can read it.
    private readonly Dictionary<(string Partition, EventFormat? Format), SortedSet<ReadyLine>> _turns = [];

    /// <summary>Gets the time at which the next throttled tenant may continue; null if there is none.</summary>
    public DateTimeOffset? NextDeadline => _held.Next;

    public IEnumerable<ReadyLine> LinesOf(string tenant) => _byTenant.GetValueOrDefault(tenant) ?? [];

    /// <summary>Returns the first line whose tenant may start a run, for each partition and each readable format.</summary>
    public List<ReadyLine> FirstLines(Func<EventFormat?, bool> canRead, Func<ReadyLine, bool> mayStart)
    {
        List<ReadyLine> firstLines = [];
        foreach (var (key, lines) in _turns)
        {
            if (canRead(key.Format) && lines.FirstOrDefault(mayStart) is { } first)
            {
                firstLines.Add(first);
            }
        }

        return firstLines;
    }

    public void Add(OpenEntry open)
    {
        var key = new LineKey(open.Entry.Key, open.Entry.FairnessKey, open.UnknownFormat, open.IsRetry);
        var lines = _byTenant.GetOrAdd(key.Tenant, () => []);
        var line = lines.Find(candidate => candidate.Key == key);
        if (line is null)
        {
            line = new ReadyLine(key);
            lines.Add(line);
        }

        open.Line = line;
        line.Add(open);
        Reorder(line);
    }

    public void Remove(OpenEntry open)
    {
        if (open.Line is not { } line)
        {
            return;
        }

        open.Line = null;
        line.Remove(open);
        Reorder(line);
        if (line.First is null)
        {
            _byTenant.RemoveFrom(line.Key.Tenant, line);
        }
    }

    /// <summary>Applies a change of a <see cref="StoredTenant"/>.</summary>
    public void Reorder(string tenant) => _byTenant.GetValueOrDefault(tenant)?.ForEach(Reorder);

    public void ReleaseDue()
    {
        while (_held.TryTakeDue(state.Now, out var line))
        {
            Reorder(line);
        }
    }

    private void Reorder(ReadyLine line)
    {
        var turnsKey = (line.Key.Partition, line.Key.Format);
        _turns.RemoveFrom(turnsKey, line);
        _held.Remove(line);
        line.Turn = null;

        if (line.First is not { } first || group.PausedTenants.Contains(line.Key.Tenant))
        {
            return;
        }

        // Events without a fairness key are never throttled as a tenant.
        var tenant = group.TenantOf(line.Key.Tenant);
        if (line.Key.Tenant.Length > 0 && tenant.HeldUntil > state.Now)
        {
            _held.Set(line, tenant.HeldUntil);
            return;
        }

        line.Turn = (tenant.LastTurn, first.QueuedAt, first.Number);
        _turns.GetOrAdd(turnsKey, () => new(s_order)).Add(line);
    }
}
