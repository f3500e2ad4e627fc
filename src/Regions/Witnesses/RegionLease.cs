namespace AspireRedis.Regions;

/// <summary>The lease that allows a region to accept writes.</summary>
/// <param name="Region">The region that holds the lease.</param>
/// <param name="Epoch">The region's epoch, which is also the fencing token of the lease.</param>
/// <param name="ValidUntil">The time at which the lease expires, as a timestamp of the clock in <see cref="RegionWitnesses"/>.</param>
internal sealed record RegionLease(string Region, long Epoch, long ValidUntil)
{
    public WritePermit Permit => new(Region, Epoch);
}
