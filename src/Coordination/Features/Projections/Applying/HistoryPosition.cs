namespace AspireRedis.Coordination;

/// <summary>The part of a history that a projection has applied.</summary>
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
    EventFailure? Failure = null);

/// <summary>The reason why a record is blocked.</summary>
/// <param name="Text">A text for operators, which names the record and the event.</param>
/// <param name="QuietUntil">The time until which another instance may still apply the event without an alarm; null for none.</param>
internal sealed record EventFailure(string Text, DateTimeOffset? QuietUntil = null);
