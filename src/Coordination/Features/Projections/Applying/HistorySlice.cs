namespace AspireRedis.Coordination;

/// <summary>A record to catch up with.</summary>
/// <param name="Name">The hash of its id, and its partition.</param>
/// <param name="Id">The id; null if the caller does not know it.</param>
internal sealed record SourceRecord(HistoryChange Name, string? Id)
{
    public static SourceRecord Of(string id) => new(HistoryChange.Of(id), id);
}

/// <summary>A record's position as it was read.</summary>
/// <param name="Record">The record.</param>
/// <param name="Id">The id of the record; null if it was deleted and has no row.</param>
/// <param name="Key">The key of the position.</param>
/// <param name="Stored">The stored value. Only a commit that finds it unchanged may move the position.</param>
/// <param name="Position">The position; null if there is none.</param>
internal sealed record SliceStart(SourceRecord Record, string? Id, string Key, StoredValue Stored, HistoryPosition? Position)
{
    public string Tag { get; } = HashTag.Of(Key);
}

/// <summary>The next few events of one record.</summary>
/// <param name="Start">The position before the events.</param>
/// <param name="End">The position after the events.</param>
/// <param name="Length">The number of events that the history had.</param>
/// <param name="Evidence">The value from which the slice follows: its last event, or a key that a deletion has removed.</param>
internal sealed record HistorySlice(SliceStart Start, HistoryPosition End, long Length, (Address Key, StoredValue Value) Evidence)
{
    public IReadOnlyList<EncodedEvent> Events { get; init; } = [];

    /// <summary>Gets a value indicating whether the slice is empty because its first event exceeds the <see cref="ReadLimit"/>.</summary>
    public bool IsNextEventTooLarge { get; init; }

    /// <summary>Gets the changes of rows, in the order of their events.</summary>
    public IReadOnlyList<RowChange> Changes { get; init; } = [];

    /// <summary>Gets a value indicating whether the position moves out of a history, which therefore has been deleted.</summary>
    public bool LeavesHistory => Start.Position is { First: { } first } && first != End.First;

    /// <summary>Gets the number of events that the position leaves behind, because their deleted history has expired.</summary>
    public long LostEvents => LeavesHistory ? Start.Position!.WaitingDeletedEvents : 0;
}

/// <summary>The effect of one event on one row.</summary>
/// <param name="RowId">The id of the row.</param>
/// <param name="Tag">The partition of the row.</param>
/// <param name="Version">The number of the event in its history.</param>
/// <param name="Apply">Returns the next state of the row. Null stands for a row that does not exist.</param>
internal sealed record RowChange(string RowId, string Tag, long Version, Func<object?, object?> Apply);
