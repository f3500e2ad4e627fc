namespace AspireRedis.Coordination;

/// <summary>
/// Specifies the state of an event. <see cref="Dead"/> and <see cref="Scheduled"/> apply to the whole stream, the
/// others to one group.
/// </summary>
internal enum EventState
{
    Dead,

    /// <summary>The event is running, or waits for a retry.</summary>
    Pending,
    Scheduled,

    /// <summary>The group has not read the event, or the event waits for its turn.</summary>
    Waiting,

    /// <summary>The group has acknowledged the entry. It was handled, skipped, deleted, or moved to the dead letters.</summary>
    Done,
}

/// <summary>A place in a list of events. The event is null if it is not selected. The size is the bytes that Redis has read.</summary>
internal sealed record EventRow(string Position, StoredEvent? Event, long Size);

/// <summary>An event in Redis, as an operator sees it.</summary>
/// <param name="Id">The id of the dead letter, of the entry, or of the scheduled event.</param>
/// <param name="At">The time when the event became a dead letter, was appended, or is due.</param>
/// <param name="Fields">The fields of the entry.</param>
internal sealed record StoredEvent(string Id, DateTimeOffset At, IReadOnlyDictionary<string, string> Fields)
{
    /// <summary>Gets a value indicating whether <c>omit-large-values.lua</c> has replaced some values by their size.</summary>
    public bool IsPartial => Fields.ContainsKey("is_partial");

    /// <summary>Gets the properties in the field <see cref="StreamFields.Json"/>, such as those of a derived event.</summary>
    public List<KeyValuePair<string, string>> JsonFields => JsonField.PropertiesIn(Fields.GetValueOrDefault(StreamFields.Json));

    public string? Group { get; init; }

    /// <summary>Gets the id that the entry of a dead letter had in its stream.</summary>
    public string? EntryId { get; init; }

    public long? Deliveries { get; init; }

    /// <summary>Gets the consumer to which a pending event is assigned.</summary>
    public string? Consumer { get; init; }

    public string? Error { get; init; }

    public string? StackTrace { get; init; }

    /// <summary>Gets the trace of the last delivery or, if it is unknown, of the publisher.</summary>
    public string? TraceId { get; init; }
        = Fields.GetValueOrDefault(StreamFields.TraceParent)?.Split('-').ElementAtOrDefault(1);

    /// <summary>Returns whether a field or one of the <see cref="JsonFields"/> has exactly this value.</summary>
    public bool HasValue(string value) => Fields.Values.Contains(value) || JsonFields.Exists(field => field.Value == value);

    public static StoredEvent Of(StreamPart part, StreamEntryReply entry)
        => new(DeadLetterStore.IdOf(part, entry.Id), StreamFields.AppendedAt(entry.Id), StreamFields.ToText(entry.Fields));

    public static StoredEvent Of(DeadLetter letter)
    {
        return new(letter.Id, letter.At, letter.Fields)
        {
            Group = letter.Group,
            EntryId = letter.EntryId,
            Deliveries = letter.Deliveries,
            Error = letter.Reason,
            StackTrace = letter.StackTrace,
            TraceId = letter.TraceId,
        };
    }
}
