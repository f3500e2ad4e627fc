using AspireRedis.LocalServers;

namespace AspireRedis.Chaos.Regions.Faults;

// The faults after which one server has less data than another.
internal sealed partial class RegionFaultInjector
{
    // The time after which an operator promotes the standby, if a region that has returned accepts no writes.
    private static readonly TimeSpan s_returnTimeout = TimeSpan.FromSeconds(12);

    // The time for which a replaced region reaches an empty witness. A restarted witness votes after about LeaseTtl.
    private static readonly TimeSpan s_withEmptyWitness = TimeSpan.FromSeconds(12);

    // The time for which only the standby region receives writes. Shorter than the time limit of a write.
    private static readonly TimeSpan s_standbyLead = TimeSpan.FromMilliseconds(400);

    private static async Task<RegionFaultCourse> FailOverAsync(
        RegionFault fault, RegionSite active, CancellationToken cancellationToken)
    {
        var primary = active.Redis[await active.Redis.CurrentPrimaryAsync(cancellationToken)];
        var replica = active.Redis[active.Redis.Topology.Servers.Single(s => s != primary.Node)];
        var password = (object?[])(await replica.ExecuteAsync(cancellationToken, "CONFIG", "GET", "masterauth"))!;
        if (fault.Kind == RegionFaultKind.FailOverBehindStandby)
        {
            await replica.ExecuteAsync(cancellationToken, "CONFIG", "SET", "masterauth", "wrong");
            await replica.ExecuteAsync(cancellationToken, "CLIENT", "KILL", "TYPE", "master");
            await Task.Delay(s_standbyLead, cancellationToken);
        }
        primary.Kill();
        await replica.ExecuteAsync(cancellationToken, "CONFIG", "SET", "masterauth", (string)password[1]!);
        await active.Redis.WaitForPrimaryOtherThanAsync(primary.Node, cancellationToken);
        await Task.Delay(fault.Duration, cancellationToken);
        await primary.StartAsync(cancellationToken);
        return new RegionFaultCourse($"{active.Name} {primary.Node.Name}") { IsFailover = true };
    }

    /// <summary>Kills the active region, and starts it again before anyone has promoted the standby.</summary>
    private async Task<RegionFaultCourse> ReturnEarlyAsync(
        RegionFault fault, RegionSite active, RegionSite standby, CancellationToken cancellationToken)
    {
        var servers = active.Redis.Topology.Servers.Select(s => active.Redis[s]).ToList();
        if (fault.Kind == RegionFaultKind.PowerLoss)
        {
            // With 'always', a power loss would take no acknowledged write from the files.
            await SetFsyncAsync(servers, "everysec", cancellationToken);
        }
        var flushed = servers
            .SelectMany(s => Directory.EnumerateFiles(s.Directory, "*.incr.aof", SearchOption.AllDirectories))
            .ToDictionary(path => path, path => new FileInfo(path).Length);
        var flushedAt = _clock.GetUtcNow();
        await DrillOperations.UntilAsync(() => counters.AtRegion.HasAcknowledged(active.Name, flushedAt),
            "both regions have a new write", cancellationToken);

        var lost = _clock.GetUtcNow();
        active.Kill();
        if (fault.Kind == RegionFaultKind.PowerLoss)
        {
            Truncate(flushed);
        }
        else if (fault.Kind == RegionFaultKind.EmptyReturn)
        {
            servers.ForEach(DeleteData);
        }
        // In every second turn, the region returns before its lease has expired.
        await Task.Delay(fault.Pick([TimeSpan.Zero, fault.Duration + s_withoutAgent]), cancellationToken);
        var back = _clock.GetUtcNow();
        await active.StartAsync(cancellationToken);

        if (fault.Kind == RegionFaultKind.EarlyReturn)
        {
            await UntilActiveAsync(active, back, cancellationToken);
            return new RegionFaultCourse($"{active.Name} continues without an operator");
        }
        var isWriting = await IsWritingWithinAsync(active, back, s_returnTimeout, cancellationToken);
        if (!isWriting)
        {
            await PromoteUnlessDecidedAsync(standby, cancellationToken);
            await UntilActiveAsync(standby, back, cancellationToken);
        }
        await SetFsyncAsync(servers, "always", cancellationToken);
        var outcome = isWriting ? "continues" : "is replaced by an operator";
        return new RegionFaultCourse($"{active.Name} {outcome}", lost, back) { IsDiskLost = true };
    }

    /// <summary>
    /// Replaces the outer witness while a replaced region is still cut off. Together with the witness in that region,
    /// the empty witness is a majority that knows nothing of the promotion.
    /// </summary>
    private async Task<RegionFaultCourse> ReplaceWitnessAsync(
        RegionSite active, RegionSite standby, CancellationToken cancellationToken)
    {
        var witness = shop.Regions.Witnesses[shop.Regions.Witnesses.Topology.LockNodes[RegionLines.OuterWitness]];
        var lost = _clock.GetUtcNow();
        DateTimeOffset back;
        using (shop.Lines.CutBetween(withWitnesses: true))
        {
            using (shop.Lines.CutFromOuterWitness(active.Name))
            {
                // Does not ask the witnesses, because an operator's query would update the one in the replaced region.
                await DrillOperations.UntilAsync(() => counters.AtReplica.HasAcknowledged(standby.Name, lost),
                    $"{standby.Name} accepts writes", cancellationToken);
                back = _clock.GetUtcNow();
                witness.Kill();
            }
            using (shop.Lines.CutFromOuterWitness(standby.Name))
            {
                DeleteData(witness);
                await witness.StartAsync(cancellationToken);
                await IsWritingWithinAsync(active, back, s_withEmptyWitness, cancellationToken);
            }
        }
        return new RegionFaultCourse($"{witness.Node.Name}, while {active.Name} is cut off", lost, back);
    }

    private async Task<bool> IsWritingWithinAsync(
        RegionSite region, DateTimeOffset since, TimeSpan timeout, CancellationToken cancellationToken)
    {
        var end = _clock.GetUtcNow() + timeout;
        await DrillOperations.UntilAsync(() => IsWriting() || _clock.GetUtcNow() > end, "the time is over", cancellationToken);
        return IsWriting();

        bool IsWriting() => counters.AtReplica.HasAcknowledged(region.Name, since);
    }

    private static async Task SetFsyncAsync(List<RedisProcess> servers, string policy, CancellationToken cancellationToken)
    {
        foreach (var server in servers)
        {
            await server.ExecuteAsync(cancellationToken, "CONFIG", "SET", "appendfsync", policy);
            await server.ExecuteAsync(cancellationToken, "CONFIG", "REWRITE");
        }
    }

    private static void Truncate(Dictionary<string, long> lengths)
    {
        foreach (var (path, length) in lengths)
        {
            using var file = File.OpenWrite(path);
            file.SetLength(length);
        }
    }

    private static void DeleteData(RedisProcess server)
    {
        Directory.Delete(Path.Combine(server.Directory, "appendonlydir"), recursive: true);
        File.Delete(Path.Combine(server.Directory, "dump.rdb"));
    }
}
