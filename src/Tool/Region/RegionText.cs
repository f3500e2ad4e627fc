using AspireRedis.Regions;

namespace AspireRedis.Tool.Region;

/// <summary>Describes the state of both regions.</summary>
internal static class RegionText
{
    /// <summary>Returns the reason why the standby region cannot take over; null if it can.</summary>
    public static string? Missing(RegionStatus status)
        => status.Missing ?? (status.Regions.FirstOrDefault(r => r.ServersReached < r.Servers) is { } part
            ? $"only {part.ServersReached} of {part.Servers} servers in {part.Name} respond" : null);

    public static string Of(RegionStatus status, string? missing) => string.Join('\n',
    [
        $"active     {status.ActiveRegion ?? "none"}, epoch {status.Epoch}",
        $"lease      {status.LeaseHolder ?? "no holder"}",
        $"witnesses  {status.WitnessesReady} of {status.Witnesses} ready",
        .. status.Regions.Select(r => $"{r.Name,-10} {(r.IsActive ? "active" : r.IsInSync ? "standby, in sync" : "standby, not in sync")}, "
            + $"{(r.IsActive ? "primary" : "main replica")} {r.Head ?? "none"}, "
            + $"{r.ServersReached} of {r.Servers} servers respond, {r.SentinelsMonitoring} Sentinels monitor it"
            + (r.IsActive ? "" : $", {Lag(r)}")),
        missing is null ? "The standby region can take over." : $"The standby region cannot take over: {missing}.",
    ]);

    /// <summary>Describes the writes that would be lost by promoting the standby region.</summary>
    public static string ExpectedLoss(RegionReport standby, string active)
        => standby.LagBytes is { } bytes ? $"{standby.Name} lacks the last {bytes} bytes that {active} wrote."
            : standby.SilentFor is { } silent
                ? $"{standby.Name} last received data from {active} {silent.TotalSeconds:0} s ago. Newer writes are lost unless {active} returns."
            : $"The replication lag of {standby.Name} is unknown.";

    private static string Lag(RegionReport region)
        => region.LagBytes is { } bytes ? $"{bytes} bytes behind"
            : region.SilentFor is { } silent ? $"last received data {silent.TotalSeconds:0} s ago"
            : "lag unknown";
}
