namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// The number that Redis keeps for each pending entry, and increases with each delivery. It is the only state of an entry that survives a
/// crash, so its high bits also record how far the group has got with giving up.
/// </summary>
internal readonly record struct DeliveryCount(long Value)
{
    // Both are higher than any ConsumerGroupOptions.MaxDeliveries, and exact as Lua numbers.
    private const long LastTry = 1L << 32;
    private const long GivenUp = 1L << 52;
    private const int GiveUpAttemptBits = 20;

    /// <summary>Gets a value indicating whether the last try has begun in an earlier delivery, and had no result.</summary>
    public bool IsAfterLastTry => Value > LastTry;

    /// <summary>Gets a value indicating whether the group has given up, so that only the <see cref="IGiveUpHandler{T}"/> runs.</summary>
    public bool IsGivenUp => Value >= GivenUp;

    /// <summary>Gets the number of deliveries to the handler.</summary>
    public long Deliveries => IsGivenUp ? (Value - GivenUp) >> GiveUpAttemptBits : IsAfterLastTry ? Value - LastTry - 1 : Value;

    /// <summary>Gets the number of this attempt of the handler or, after giving up, of the <see cref="IGiveUpHandler{T}"/>.</summary>
    public long Attempt => IsGivenUp ? Value & ((1 << GiveUpAttemptBits) - 1) : Deliveries;

    public DeliveryCount BeginLastTry() => new(LastTry + Value);

    public DeliveryCount GiveUp() => new(GivenUp + (Deliveries << GiveUpAttemptBits) + 1);
}
