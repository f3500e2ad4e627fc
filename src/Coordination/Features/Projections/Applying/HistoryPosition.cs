using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>The part of a history that a projection has applied.</summary>
/// <remarks>A position passes through the histories of one id in their order: first the deleted ones, and then the current one.</remarks>
/// <param name="Count">The number of events.</param>
/// <param name="Id">The id of the record; null if it was deleted, because the id can be personal data.</param>
/// <param name="First">The <see cref="StoredValue.Version"/> of the first event, which identifies the history.</param>
/// <param name="Last">The <see cref="StoredValue.Version"/> of event number <paramref name="Count"/>.</param>
/// <param name="Failure">The reason why the later events wait; null if they do not.</param>
internal sealed record HistoryPosition(
    long Count = 0,
    string? Id = null,
    string? First = null,
    string? Last = null,
    EventFailure? Failure = null)
{
    public const string NoDeletion = "";

    /// <summary>
    /// Gets the name of the last <see cref="DeletedHistory"/> that the position has reached, or <see cref="NoDeletion"/>. It is null
    /// if version 0.2 of the library has moved the position, which may then have passed any deleted history.
    /// </summary>
    public string? LastDeletion { get; init; }

    /// <summary>Gets the length of the history if it is the deleted one; otherwise, null.</summary>
    public long? DeletedLength { get; init; }

    /// <summary>Gets the number of events that follow in a deleted history.</summary>
    [JsonIgnore]
    public long WaitingDeletedEvents => DeletedLength - Count ?? 0;
}

/// <summary>The reason why a record is blocked.</summary>
/// <param name="Text">A text for operators, which names the record and the event.</param>
/// <param name="QuietUntil">The time until which another instance may still apply the event without an alarm; null for none.</param>
internal sealed record EventFailure(string Text, DateTimeOffset? QuietUntil = null)
{
    /// <inheritdoc cref="BlockingRecord.Summary"/>
    public string? Summary { get; init; }

    /// <inheritdoc cref="BlockingRecord.RecordName"/>
    public string? RecordName { get; init; }

    public BlockingRecord ToRecord(string id) => new(id, Text) { Summary = Summary, RecordName = RecordName };
}
