namespace AspireRedis.Regions;

/// <summary>Describes the state of both regions. Immutable.</summary>
/// <param name="ActiveRegion">The region that was last active; null if there was none.</param>
/// <param name="Epoch">The epoch of <paramref name="ActiveRegion"/>; 0 if there was none.</param>
/// <param name="LeaseHolder">The region that currently holds the lease, which allows writes; null if none does.</param>
/// <param name="WitnessesReady">The number of witnesses that can vote.</param>
/// <param name="Witnesses">The number of witnesses.</param>
/// <param name="Regions">The state of each region.</param>
internal sealed record RegionStatus(
    string? ActiveRegion,
    long Epoch,
    string? LeaseHolder,
    int WitnessesReady,
    int Witnesses,
    IReadOnlyList<RegionReport> Regions)
{
    /// <summary>Gets the reason why the standby cannot take over; null if it can.</summary>
    internal string? Problem
    {
        get
        {
            if (LeaseHolder is null)
            {
                return "no region holds the lease that permits writes";
            }

            if (WitnessesReady <= Witnesses / 2)
            {
                return $"only {WitnessesReady} of {Witnesses} witnesses are ready";
            }

            if (!Standby.IsInSync)
            {
                return $"{Standby.Name} is not in sync";
            }

            var region = Regions.FirstOrDefault(r => r.ServersReached < r.Servers);
            return region is null ? null : $"only {region.ServersReached} of {region.Servers} servers in {region.Name} respond";
        }
    }

    /// <summary>Gets the first region that is not active.</summary>
    internal RegionReport Standby => Regions.First(r => !r.IsActive);
}
