using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>Describes the regions and the results of operations, for the command line and the dashboard.</summary>
internal static class RegionText
{
    public static string Of(RegionPromotionResult result)
        => $"{result.Region} is the active region, epoch {result.Epoch}. "
            + $"Its primary is {EndPointCollection.ToString(result.Primary)}. "
            + $"The operation took {result.Duration.TotalSeconds:0.000} s. "
            + $"It has held back writes for {result.Held.TotalSeconds:0.000} s.";

    public static string Of(RegionFailbackResult result)
    {
        var text = $"{result.Region} is a standby again. {result.Writes} Redis commands that were never replicated are in {result.File}. "
            + "They include the library's own bookkeeping, so look for the keys of your records and streams.";
        if (!result.IsExact)
        {
            text += " Some of them can also be in the active region, because the point of divergence was not found.";
        }

        return string.Join('\n', [text, .. result.Missing]);
    }

    public static string Of(RegionStatus status) => string.Join('\n',
    [
        $"active     {status.ActiveRegion ?? "none"}, epoch {status.Epoch}",
        $"lease      {status.LeaseHolder ?? "no holder"}",
        $"witnesses  {status.WitnessesReady} of {status.Witnesses} ready",
        .. status.Regions.Select(LineOf),
        VerdictOf(status),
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

    private static string VerdictOf(RegionStatus status)
    {
        if (status.Problem is null)
        {
            return "The standby region can take over.";
        }

        var hasWitnesses = status.WitnessesReady > status.Witnesses / 2;
        if (status is { LeaseHolder: null, ActiveRegion: { } lost } && hasWitnesses)
        {
            return $"No region accepts writes. If {lost} does not return soon, promote {status.Standby.Name}.";
        }

        var verdict = $"The standby region cannot take over: {status.Problem}.";
        return status.Standby.IsInSync ? verdict : $"{verdict} If it has returned after a promotion, it may need a failback.";
    }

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
