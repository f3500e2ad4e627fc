using AspireRedis.Coordination;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Testing;

/// <summary>An entry that a group has not finished yet.</summary>
internal sealed class OpenEntry(StoredEntry entry)
{
    private readonly DateTimeOffset _appendedAt = StreamFields.AppendedAt(entry.Id);
    private readonly bool _isQueuedAsRetry = !StreamFields.Find(entry.Fields, StreamFields.RawQueuedAsRetry).IsNull;

    public StoredEntry Entry => entry;

    /// <inheritdoc cref="QueuedEvent.Lane"/>
    public string? Lane { get; set; }

    /// <summary>Gets or sets the run that has the entry; null while it waits.</summary>
    public EventRun? Run { get; set; }

    /// <summary>Gets or sets the format for which the entry waits; null unless an instance could not read it.</summary>
    public EventFormat? UnknownFormat { get; set; }

    /// <inheritdoc cref="QueuedEvent.IsRepeated"/>
    public bool IsRepeated { get; set; } = entry.OnlyFor is not null;

    /// <summary>Gets or sets a value indicating whether the entry stays only for <see cref="InMemoryRedis.DeliverEventsTwice"/>.</summary>
    public bool IsDuplicate { get; set; }

    /// <inheritdoc cref="DeliveryDecision.Mark"/>
    public Mark? Mark { get; set; }

    public DateTimeOffset RetryAt { get; set; }

    public bool IsRetry => RetryAt != default || _isQueuedAsRetry;

    /// <summary>Gets the time by which the ready entries of a tenant are sorted.</summary>
    public DateTimeOffset QueuedAt => RetryAt == default ? _appendedAt : RetryAt;

    public EntryAttempts Attempts { get; set; } = EntryAttempts.None;

    /// <summary>Gets or sets the number of attempts that failed because of <see cref="InMemoryRedis.FailAfterEachWrite"/>.</summary>
    public int ProvokedFaults { get; set; }

    /// <summary>Gets or sets a value indicating whether a fault was provoked in the current attempt.</summary>
    public bool HasProvokedFault { get; set; }
}
