namespace AspireRedis.Coordination;

/// <summary>The result of replaying the first events of a history. Immutable.</summary>
/// <param name="Count">The number of events.</param>
/// <param name="Stamp">The <see cref="RecordHistory.ReadStampAsync">stamp</see> of the last of these events.</param>
internal sealed record Replay(long Count, string Stamp)
{
    public static Replay None { get; } = new(Count: 0, Stamp: "");

    /// <summary>Gets the resulting state as JSON; null if there were no events, or the replay has failed.</summary>
    public byte[]? State { get; init; }

    /// <inheritdoc cref="FoldedState.IgnoredProperty"/>
    public string? IgnoredProperty { get; init; }

    /// <summary>Gets the reason why one of the events could not be read or applied; null if there is none.</summary>
    public InvalidDataException? Failure { get; init; }
}
