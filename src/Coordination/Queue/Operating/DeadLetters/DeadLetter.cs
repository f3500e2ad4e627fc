namespace AspireRedis.Coordination;

/// <summary>An event that a consumer group could not handle.</summary>
/// <param name="Id">The id of the dead letter, which is unique in all partitions of its stream.</param>
/// <param name="Stream">The name of the stream that the event came from.</param>
/// <param name="Group">The group that could not handle the event. Other groups may have handled it.</param>
/// <param name="EntryId">The id that the entry had in its stream.</param>
/// <param name="Reason">The reason why the event could not be handled.</param>
/// <param name="Deliveries">The number of times the entry was delivered to the group.</param>
/// <param name="At">The time when the event became a dead letter, by the server's clock.</param>
/// <param name="Fields">The fields of the original entry.</param>
public sealed record DeadLetter(
    string Id,
    string Stream,
    string Group,
    string EntryId,
    string Reason,
    long Deliveries,
    DateTimeOffset At,
    IReadOnlyDictionary<string, string> Fields)
{
    /// <summary>Gets the id of the trace that contains the last delivery; null if the event was not traced.</summary>
    public string? TraceId { get; init; }

    /// <summary>Gets the last exception with its stack trace, up to 8,000 characters; null if it is unknown, as after a crash.</summary>
    /// <remarks>Once a partition has 100 dead letters, each group stores only one stack trace a minute.</remarks>
    public string? StackTrace { get; init; }

    /// <summary>
    /// Gets a value indicating whether an <see cref="IGiveUpHandler{T}"/> has run for the event, successfully or not.
    /// </summary>
    /// <remarks>Requeuing such a dead letter needs a confirmation, because its handler could ship an order that was refunded.</remarks>
    public bool IsCompensated => Fields.ContainsKey(StreamFields.Compensated);
}
