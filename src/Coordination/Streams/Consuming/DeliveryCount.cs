namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>
/// The number that Redis keeps for each pending entry, and increases with each delivery. It is the only state of an entry that survives a
/// crash, so its decimal digits record several things. For example, 3001 means three failures and one delivery that has no
/// result yet.
/// </summary>
internal readonly record struct DeliveryCount(long Value)
{
    // The last try is also in release-unstarted.lua. Every value has at most 15 digits, so it is exact as a Lua number.
    private const long LastTry = 500;
    private const long Failure = 1000;
    private const long GivenUp = 1_000_000_000;
    private const long MaxFailures = 999_000;

    /// <summary>Gets the number of deliveries without a result: the current one, and those that a crash has ended.</summary>
    public long Open => Value % LastTry;

    /// <summary>Gets the number of failures of the handler or, after giving up, of the <see cref="IGiveUpHandler{T}"/>.</summary>
    public long Failures => Value % GivenUp / Failure;

    /// <summary>Gets a value indicating whether the last try has begun in an earlier delivery, and had no result.</summary>
    public bool IsAfterLastTry => Value % Failure >= LastTry;

    /// <summary>Gets a value indicating whether the group has given up, so that only the <see cref="IGiveUpHandler{T}"/> runs.</summary>
    public bool IsGivenUp => Value >= GivenUp;

    /// <summary>Gets the number of deliveries to the handler.</summary>
    public long Deliveries => IsGivenUp ? Value / GivenUp : Failures + Open - (IsAfterLastTry ? 1 : 0);

    /// <summary>Ends the current delivery, and counts it only if the event itself has failed.</summary>
    public DeliveryCount End(bool hasFailed) => new(Value - 1 + (hasFailed && Failures < MaxFailures ? Failure : 0));

    public DeliveryCount BeginLastTry() => new(Value + LastTry);

    public DeliveryCount GiveUp() => new((Deliveries * GivenUp) + 1);
}
