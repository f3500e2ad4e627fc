namespace AspireRedis.Regions;

/// <summary>The state that the witnesses store. Immutable.</summary>
/// <param name="Last">The last active region and its epoch; null if there was none.</param>
/// <param name="Holder">The region that holds the lease; null if none does.</param>
internal sealed record WitnessRecord(WritePermit? Last, string? Holder)
{
    public static WitnessRecord None { get; } = new(Last: null, Holder: null);

    /// <summary>Gets the stamp that the active region's primary had at the last renewal of the lease.</summary>
    public RegionStamp Stamp { get; init; } = RegionStamp.None;

    /// <summary>Gets the highest epoch that has started. The witnesses grant no lease under a lower one.</summary>
    public long Promised { get; init; }

    /// <summary>
    /// Gets the latest expiry time of any write permit, in ms by the clock of its primary. Fencing tokens come from
    /// that clock, so even those that were never replicated are lower.
    /// </summary>
    public long PermitExpiry { get; init; }

    /// <summary>Gets the time for which all witnesses have been empty; zero if they have a record.</summary>
    public TimeSpan EmptyFor { get; init; }

    /// <summary>Returns the time until a server's clock passes <see cref="PermitExpiry"/>; negative if it has.</summary>
    public TimeSpan TimeUntilExpiry(long serverMicroseconds) => TimeSpan.FromMilliseconds(PermitExpiry - (serverMicroseconds / 1000));
}
