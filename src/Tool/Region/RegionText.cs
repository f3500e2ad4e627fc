using AspireRedis.Regions;

namespace AspireRedis.Tool.Region;

/// <summary>Describes the state of both regions.</summary>
internal static class RegionText
{
    /// <summary>Returns the reason why the standby region cannot take over; null if it can.</summary>
    public static string? FindProblem(RegionStatus status)
    {
        var problem = status.Problem;
        foreach (var region in status.Regions.Where(r => r.ServersReached < r.Servers))
        {
            problem ??= $"only {region.ServersReached} of {region.Servers} servers in {region.Name} respond";
        }

        return problem;
    }

    public static string Of(RegionStatus status, string? problem) => string.Join('\n',
    [
        $"active     {status.ActiveRegion ?? "none"}, epoch {status.Epoch}",
        $"lease      {status.LeaseHolder ?? "no holder"}",
        $"witnesses  {status.WitnessesReady} of {status.Witnesses} ready",
        .. status.Regions.Select(LineOf),
        problem is null ? "The standby region can take over." : $"The standby region cannot take over: {problem}.",
    ]);

    /// <summary>Describes the writes that would be lost by promoting the standby region.</summary>
    public static string ExpectedLoss(RegionReport standby, string active) => standby switch
    {
        { LagBytes: { } bytes } => $"{standby.Name} lacks the last {bytes} bytes that {active} wrote.",
        { Lag: { } lag } =>
            $"{standby.Name} is {lag.TotalSeconds:0.0} s behind the last renewal of the lease of {active}. "
            + $"Newer writes are lost unless {active} returns.",
        _ => $"The replication lag of {standby.Name} is unknown.",
    };

    private static string LineOf(RegionReport region)
    {
        var servers = $"{region.Head ?? "none"}, {region.ServersReached} of {region.Servers} servers respond, "
            + $"{region.SentinelsMonitoring} Sentinels monitor it";
        if (region.IsActive)
        {
            return $"{region.Name,-10} active, primary {servers}";
        }

        var sync = region.IsInSync ? "in sync" : "not in sync";
        var lag = region switch
        {
            { LagBytes: { } bytes } => $"{bytes} bytes behind",
            { Lag: { } time } => $"{time.TotalSeconds:0.0} s behind",
            _ => "lag unknown",
        };
        return $"{region.Name,-10} standby, {sync}, main replica {servers}, {lag}";
    }
}
