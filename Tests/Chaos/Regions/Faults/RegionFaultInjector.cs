using System.Globalization;
using System.Text.Json;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Regions;

namespace AspireRedis.Chaos.Regions.Faults;

/// <summary>Describes what happened during a fault.</summary>
/// <param name="What">The target, for progress reports.</param>
/// <param name="LostAt">
/// The time at which a region was lost, or null if none was. Writes that had not been replicated by then may be lost.
/// </param>
/// <param name="BackAt">The time at which the lost region came back. It must not accept orders afterwards.</param>
internal readonly record struct RegionFaultCourse(string What, DateTimeOffset? LostAt = null, DateTimeOffset? BackAt = null)
{
    /// <summary>Gets whether a primary was replaced within its region, which may lose writes at level Memory.</summary>
    public bool IsFailover { get; init; }

    /// <summary>Gets whether the lost region's files lack writes, so that a failback cannot save them.</summary>
    public bool IsDiskLost { get; init; }
}

/// <summary>Injects faults into two regions, reacts to them as operators would, and undoes the faults.</summary>
/// <param name="shop">The shop under test.</param>
/// <param name="operations">The operators' tasks.</param>
/// <param name="counters">The counters, which show when a region accepts writes.</param>
/// <param name="directory">The directory for the configuration files of operator processes.</param>
/// <param name="hasSold">
/// Returns whether a region has accepted an order after the given time. Null if regions accept orders only while they have a standby.
/// </param>
internal sealed partial class RegionFaultInjector(
    TwoRegionShop shop, DrillOperations operations, RegionCounters counters, string directory,
    Func<RegionSite, DateTimeOffset, bool>? hasSold)
{
    // The time for which a returning region runs without its agent. During this time, only the expired write permit prevents it from
    // accepting orders.
    private static readonly TimeSpan s_withoutAgent = TimeSpan.FromSeconds(4);

    // Longer than every time limit of a switch.
    private static readonly TimeSpan s_stall = TimeSpan.FromSeconds(13);

    private static readonly string[] s_stepsOfSwitch =
        ["announced", "forgotten", "held", "caught up", "handed over", "promoted", "permitted", "monitored", "demoted"];

    private static readonly string[] s_stepsOfPromotion = ["leased", "recorded", "promoted", "permitted", "monitored"];
    private static readonly string[] s_stepsOfFailback = ["closed", "read", "kept", "following"];

    private readonly TimeProvider _clock = TimeProvider.System;

    /// <summary>Injects one fault and undoes it.</summary>
    /// <param name="fault">The fault.</param>
    /// <param name="active">The active region.</param>
    /// <param name="standby">The standby region.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="TimeoutException">The regions did not reach the expected state in time.</exception>
    /// <exception cref="RegionException">An operation failed unexpectedly.</exception>
    public async Task<RegionFaultCourse> InjectAsync(
        RegionFault fault, RegionSite active, RegionSite standby, CancellationToken cancellationToken)
    {
        switch (fault.Kind)
        {
            case RegionFaultKind.FreezeRegion:
                var frozen = _clock.GetUtcNow();
                active.Freeze();
                await UntilActiveAsync(standby, frozen, cancellationToken);
                var woken = _clock.GetUtcNow();
                active.ThawWithoutAgent();
                await Task.Delay(s_withoutAgent, cancellationToken);
                active.Agent.Thaw();
                return new RegionFaultCourse(active.Name, frozen, woken);
            case RegionFaultKind.CutRegions or RegionFaultKind.CutFromStandby:
                using (shop.Lines.CutBetween(withWitnesses: fault.Kind == RegionFaultKind.CutRegions))
                {
                    await Task.Delay(fault.Duration, cancellationToken);
                }
                return new RegionFaultCourse($"{active.Name} from {standby.Name}");
            case RegionFaultKind.CutFromWitnesses:
                using (shop.Lines.CutFromWitnesses(active.Name))
                {
                    await operations.UntilLeaseIsOverAsync(standby, cancellationToken);
                    var over = _clock.GetUtcNow();
                    await using var person = operations.OperatorIn(standby);
                    await person.PromoteAsync(standby.Name, acceptLoss: false, cancellationToken);
                    await UntilActiveAsync(standby, over, cancellationToken);
                    await Task.Delay(fault.Duration, cancellationToken);
                }
                return new RegionFaultCourse(active.Name);
            case RegionFaultKind.CutFromCustomers:
                using (shop.Lines.CutFromCustomers(active.Name))
                {
                    await Task.Delay(fault.Duration, cancellationToken);
                    await SwitchAsync(standby, cancellationToken);
                }
                return new RegionFaultCourse(active.Name);
            case RegionFaultKind.KillWitness:
                var witness = shop.Regions.Witnesses[fault.Pick(shop.Regions.Witnesses.Topology.LockNodes)];
                witness.Kill();
                await Task.Delay(fault.Duration, cancellationToken);
                await SwitchAsync(standby, cancellationToken);
                await witness.StartAsync(cancellationToken: cancellationToken);
                return new RegionFaultCourse(witness.Node.Name);
            case RegionFaultKind.KillStandbyHead:
                await using (var looking = operations.OperatorIn(standby))
                {
                    var status = await looking.StatusAsync(cancellationToken);
                    var address = status.Regions.First(r => r.Name == standby.Name).Head;
                    var head = standby.Redis[standby.Redis.Topology.Servers.First(s => s.Address.ToString() == address)];
                    head.Kill();
                    await Task.Delay(fault.Duration, cancellationToken);
                    await head.StartAsync(cancellationToken: cancellationToken);
                    return new RegionFaultCourse($"{standby.Name} {head.Node.Name}");
                }
            case RegionFaultKind.FailOverInSwitch:
                return await FailOverInSwitchAsync(fault, active, standby, cancellationToken);
            case RegionFaultKind.KillInSwitch:
                var step = await KillBehindAsync(fault.Pick(s_stepsOfSwitch), "switch", standby, cancellationToken);
                active.Agent.Kill();
                standby.Agent.Kill();
                await active.StartAsync(cancellationToken);
                await standby.StartAsync(cancellationToken);
                return new RegionFaultCourse(step);
            case RegionFaultKind.KillInPromotion or RegionFaultKind.KillInFailback:
                return await LoseAsync(fault, active, standby, cancellationToken);
            case RegionFaultKind.TwoOperators:
                return await SwitchTwiceAsync(active, standby, cancellationToken);
            case RegionFaultKind.FailOver or RegionFaultKind.FailOverBehindStandby:
                return await FailOverAsync(fault, active, cancellationToken);
            case RegionFaultKind.EarlyReturn or RegionFaultKind.PowerLoss or RegionFaultKind.EmptyReturn:
                return await ReturnEarlyAsync(fault, active, standby, cancellationToken);
            case RegionFaultKind.StallInSwitch:
                return await StallInSwitchAsync(fault.Pick(s_stepsOfSwitch), standby, cancellationToken);
            case RegionFaultKind.DelayInSwitch:
                return await DelayInSwitchAsync(standby, cancellationToken);
            case RegionFaultKind.ReplaceWitness:
                return await ReplaceWitnessAsync(active, standby, cancellationToken);
            default:
                throw new InvalidOperationException($"Unsupported fault {fault.Kind}.");
        }
    }

    private async Task SwitchAsync(RegionSite to, CancellationToken cancellationToken)
    {
        var since = _clock.GetUtcNow();
        await using var person = operations.OperatorIn(to);
        await person.SwitchAsync(to.Name, cancellationToken);
        await UntilActiveAsync(to, since, cancellationToken);
    }

    private async Task<RegionFaultCourse> FailOverInSwitchAsync(
        RegionFault fault, RegionSite active, RegionSite standby, CancellationToken cancellationToken)
    {
        // Excludes the last three steps, after which this primary already replicates from the other region.
        var step = fault.Pick(s_stepsOfSwitch[..^3]);
        var primary = active.Redis[await active.Redis.CurrentPrimaryAsync(cancellationToken)];
        await using var person = operations.OperatorIn(standby);
        person.StepDone = done =>
        {
            if (done == step)
            {
                primary.Kill();
            }
        };
        var outcome = "switched";
        try
        {
            await person.SwitchAsync(standby.Name, cancellationToken);
        }
        catch (RegionException e)
        {
            outcome = e.IsChanged ? "completed by the agents" : "cancelled";
        }
        await Task.Delay(fault.Duration, cancellationToken);
        await primary.StartAsync(cancellationToken: cancellationToken);
        return new RegionFaultCourse($"{active.Name} {primary.Node.Name} after step '{step}', {outcome}") { IsFailover = true };
    }

    private async Task<RegionFaultCourse> StallInSwitchAsync(string step, RegionSite standby, CancellationToken cancellationToken)
    {
        var configuration = await WriteConfigurationAsync(standby, cancellationToken);
        await using var person = PuppetProcess.Start("region-stalling-switch", [configuration, step, standby.Name]);
        await person.WaitForOutputAsync("stalls", DrillOperations.Bound, cancellationToken);
        await Task.Delay(s_stall, cancellationToken);
        person.Thaw();
        var outcome = await person.WaitForExitAsync(DrillOperations.Bound, cancellationToken) switch
        {
            0 => "switched",
            1 => "failed",
            _ => throw new RegionException($"The operator's process crashed: {person.Output}"),
        };
        return new RegionFaultCourse($"after step '{step}', {outcome}");
    }

    private async Task<RegionFaultCourse> DelayInSwitchAsync(RegionSite standby, CancellationToken cancellationToken)
    {
        await using var person = operations.OperatorIn(standby, shop.Lines.WitnessesOf(RegionLines.Operator));
        IDisposable? cut = null;
        person.StepDone = done => cut ??= done == "caught up" ? shop.Lines.CutFromWitnesses(RegionLines.Operator) : null;
        try
        {
            await person.SwitchAsync(standby.Name, cancellationToken);
            throw new InvalidOperationException("The switch succeeded without the witnesses.");
        }
        catch (RegionException) when (cut is not null)
        {
            await Task.Delay(s_stall, cancellationToken);
        }
        finally
        {
            cut?.Dispose();
        }
        // If the late packets made the standby active, both regions would accept writes during this time.
        await Task.Delay(s_withoutAgent, cancellationToken);
        return new RegionFaultCourse("after step 'caught up'");
    }

    private async Task<RegionFaultCourse> LoseAsync(
        RegionFault fault, RegionSite active, RegionSite standby, CancellationToken cancellationToken)
    {
        var lost = _clock.GetUtcNow();
        active.Kill();
        var step = "";
        if (fault.Kind == RegionFaultKind.KillInPromotion)
        {
            await operations.UntilLeaseIsOverAsync(standby, cancellationToken);
            step = await KillBehindAsync(fault.Pick(s_stepsOfPromotion), "promote", standby, cancellationToken);
            standby.Agent.Kill();
            await standby.StartAsync(cancellationToken);
            await PromoteUnlessDecidedAsync(standby, cancellationToken);
        }
        await UntilActiveAsync(standby, lost, cancellationToken);
        var back = _clock.GetUtcNow();
        await active.StartAsync(cancellationToken, withAgent: false);
        await Task.Delay(s_withoutAgent, cancellationToken);
        await active.StartAsync(cancellationToken);
        if (fault.Kind == RegionFaultKind.KillInFailback)
        {
            step = await KillBehindAsync(fault.Pick(s_stepsOfFailback), "failback", active, cancellationToken);
            active.Agent.Kill();
            await active.StartAsync(cancellationToken);
        }
        return new RegionFaultCourse($"{active.Name}, {step}", lost, back);
    }

    /// <summary>
    /// Tries to promote a region until it succeeds. Does nothing once the witnesses name the region, because the agent must then
    /// complete the promotion.
    /// </summary>
    private async Task PromoteUnlessDecidedAsync(RegionSite region, CancellationToken cancellationToken)
    {
        await using var person = operations.OperatorIn(region);
        await DrillOperations.UntilAsync(
            async () =>
            {
                if ((await person.StatusAsync(cancellationToken)).ActiveRegion != region.Name)
                {
                    await person.PromoteAsync(region.Name, acceptLoss: false, cancellationToken);
                }
                return true;
            },
            $"{region.Name} is promoted by another operator", cancellationToken);
    }

    private async Task<RegionFaultCourse> SwitchTwiceAsync(RegionSite active, RegionSite standby, CancellationToken cancellationToken)
    {
        await using var one = operations.OperatorIn(active);
        await using var other = operations.OperatorIn(standby);
        var outcomes = await Task.WhenAll(TryAsync(one), TryAsync(other));
        return outcomes.Count(o => o is null) == 1 && outcomes.Any(o => o is { IsChanged: false })
            ? new RegionFaultCourse($"rejected: {outcomes.OfType<RegionException>().First().Message}")
            : throw new RegionException($"Exactly one of two simultaneous switches must be rejected: {string.Join("; ", outcomes.Select(o => o?.Message ?? "done"))}");

        async Task<RegionException?> TryAsync(RegionOperator person)
        {
            try
            {
                await person.SwitchAsync(standby.Name, cancellationToken);
                return null;
            }
            catch (RegionException e)
            {
                return e;
            }
        }
    }

    /// <summary>Waits until a region holds the active region's lease and accepts orders.</summary>
    private async Task UntilActiveAsync(RegionSite region, DateTimeOffset since, CancellationToken cancellationToken)
    {
        await using var looking = operations.OperatorIn(region);
        await DrillOperations.UntilAsync(async () => (await looking.StatusAsync(cancellationToken)).LeaseHolder == region.Name,
            $"{region.Name} is active", cancellationToken);
        if (hasSold is not null)
        {
            await DrillOperations.UntilAsync(() => hasSold(region, since), $"{region.Name} accepts orders", cancellationToken);
        }
    }

    /// <summary>
    /// Starts an operation in a process that kills itself after the given step. Retries until a previous operator's lock has expired.
    /// </summary>
    /// <returns>The description for progress reports.</returns>
    private async Task<string> KillBehindAsync(string step, string operation, RegionSite region, CancellationToken cancellationToken)
    {
        var configuration = await WriteConfigurationAsync(region, cancellationToken);
        await Poll.UntilAsync(
            async token =>
            {
                await using var person = PuppetProcess.Start(
                    "region-operator", [configuration, step, operation, region.Name, operations.NextFile()]);
                var code = await person.WaitForExitAsync(DrillOperations.Bound, token);
                return code == PuppetProcess.KilledExitCode ? null
                    : string.Create(CultureInfo.InvariantCulture, $"exit code {code}: {person.Output}");
            },
            DrillOperations.Bound, $"{operation} is killed after step '{step}'", cancellationToken);
        return $"{operation} after step '{step}'";
    }

    /// <returns>The path of the configuration file for an operator's process.</returns>
    private async Task<string> WriteConfigurationAsync(RegionSite region, CancellationToken cancellationToken)
    {
        var path = Path.Combine(directory, $"{region.Name}.json");
        var settings = shop.Regions.ConfigurationOf(region.Name, control: true);
        await File.WriteAllTextAsync(path, JsonSerializer.Serialize(settings), cancellationToken);
        return path;
    }
}
