using AspireRedis.Coordination;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Testing;

/// <summary>An entry that a group has not finished yet.</summary>
internal sealed class OpenEntry(StoredEntry entry, long number)
{
    private readonly (ulong Ms, ulong Sequence) _id = StreamEntryId.Parse(entry.Id);
    private readonly bool _isQueuedAsRetry = !StreamFields.Find(entry.Fields, StreamFields.RawQueuedAsRetry).IsNull;

    public static Comparer<OpenEntry> ById { get; }
        = Comparer<OpenEntry>.Create((left, right) => (left._id, left.Number).CompareTo((right._id, right.Number)));

    public static Comparer<OpenEntry> ByQueuedAt { get; }
        = Comparer<OpenEntry>.Create((left, right) => (left.QueuedAt, left.Number).CompareTo((right.QueuedAt, right.Number)));

    public StoredEntry Entry => entry;

    /// <summary>Gets the position in the order of arrival. Unlike the id, it is unique in the group.</summary>
    public long Number => number;

    public DateTimeOffset AppendedAt { get; } = StreamFields.AppendedAt(entry.Id);

    public bool IsRemoved { get; set; }

    /// <inheritdoc cref="QueuedEvent.Lane"/>
    public string? Lane { get; set; }

    /// <summary>Gets or sets the place in the lane; null for an unordered entry.</summary>
    public LinkedListNode<OpenEntry>? LaneNode { get; set; }

    /// <summary>Gets or sets the line that has the entry; null unless the entry is due and first in its lane.</summary>
    public ReadyLine? Line { get; set; }

    /// <summary>Gets or sets the run that has the entry; null while it waits.</summary>
    public EventRun? Run { get; set; }

    /// <summary>Gets or sets the format for which the entry waits; null unless an instance could not read it.</summary>
    /// <remarks>Set it through <see cref="OpenEntries.SetUnknownFormat"/>.</remarks>
    public EventFormat? UnknownFormat { get; set; }

    /// <inheritdoc cref="QueuedEvent.IsRepeated"/>
    public bool IsRepeated { get; set; } = entry.OnlyFor is not null;

    /// <summary>Gets or sets a value indicating whether the entry stays only for <see cref="InMemoryRedis.DeliverEventsTwice"/>.</summary>
    public bool IsDuplicate { get; set; }

    public bool IsBatchable => !IsRepeated && !IsDuplicate;

    /// <inheritdoc cref="DeliveryDecision.Mark"/>
    public Mark? Mark { get; set; }

    public DateTimeOffset RetryAt { get; set; }

    public bool IsRetry => RetryAt != default || _isQueuedAsRetry;

    /// <summary>Gets the time by which the ready entries of a tenant are sorted.</summary>
    public DateTimeOffset QueuedAt => RetryAt == default ? AppendedAt : RetryAt;

    public EntryAttempts Attempts { get; set; } = EntryAttempts.None;

    /// <summary>Gets or sets the number of attempts that failed because of <see cref="InMemoryRedis.FailAfterEachWrite"/>.</summary>
    public int ProvokedFaults { get; set; }

    /// <summary>Gets or sets a value indicating whether a fault was provoked in the current attempt.</summary>
    public bool HasProvokedFault { get; set; }
}
