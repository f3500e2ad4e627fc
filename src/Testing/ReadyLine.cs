using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <summary>The properties that all entries of a <see cref="ReadyLine"/> share.</summary>
/// <param name="Partition">The key of the partition.</param>
/// <param name="Tenant">The fairness key.</param>
/// <param name="Format">The format for which the entries wait; null unless an instance could not read them.</param>
/// <param name="IsRetry">true for retries; false for new events.</param>
internal readonly record struct LineKey(string Partition, string Tenant, EventFormat? Format, bool IsRetry);

/// <summary>Entries that are due and first in their lanes. A consumer may start either any of them, or none.</summary>
internal sealed class ReadyLine(LineKey key)
{
    private readonly SortedSet<OpenEntry> _entries = new(OpenEntry.ByQueuedAt);
    private readonly Dictionary<string, SortedSet<OpenEntry>> _batchableByEvent = [];

    public LineKey Key => key;

    /// <summary>Gets the entry that has waited longest; null if the line is empty.</summary>
    public OpenEntry? First => _entries.Min;

    /// <summary>Gets or sets the value by which the lines are sorted; null while the line does not take turns.</summary>
    public (long LastTurn, DateTimeOffset QueuedAt, long Number)? Turn { get; set; }

    /// <summary>Returns the entries of an event type that may join a batch, ordered by id.</summary>
    public IEnumerable<OpenEntry> BatchableOf(string? eventName) => _batchableByEvent.GetValueOrDefault(eventName ?? "") ?? [];

    public void Add(OpenEntry open)
    {
        _entries.Add(open);
        if (open.IsBatchable)
        {
            _batchableByEvent.GetOrAdd(open.Entry.EventName ?? "", () => new(OpenEntry.ById)).Add(open);
        }
    }

    public void Remove(OpenEntry open)
    {
        _entries.Remove(open);
        _batchableByEvent.RemoveFrom(open.Entry.EventName ?? "", open);
    }
}
