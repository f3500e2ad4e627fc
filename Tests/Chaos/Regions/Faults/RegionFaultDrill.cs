using System.Globalization;
using AspireRedis.Chaos.Checking;
using AspireRedis.Chaos.Load;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Regions;

namespace AspireRedis.Chaos.Regions.Faults;

/// <summary>
/// Simulates customers in two regions, injects one fault after another, and checks that the guarantees hold across both regions.
/// </summary>
internal sealed class RegionFaultDrill
{
    /// <summary>
    /// The maximum time without accepted orders. It includes the time until a lost region's lease expires, and the time that agents and
    /// operators need afterwards.
    /// </summary>
    public static readonly TimeSpan LongestSilence = TimeSpan.FromSeconds(60);

    private static readonly TimeSpan s_warmUp = TimeSpan.FromSeconds(8);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_recent = TimeSpan.FromSeconds(1);

    private readonly TimeProvider _clock = TimeProvider.System;
    private readonly History _history = new(TimeProvider.System);
    private readonly HashSet<string> _gone = new(StringComparer.Ordinal);
    private readonly List<RegionFaultRecord> _records = [];
    private readonly List<Violation> _violations = [];
    private readonly TwoRegionShop _shop;
    private readonly RegionCounters _counters;
    private readonly RegionDrillOptions _options;
    private readonly TextWriter _progress;
    private readonly IReadOnlyList<RegionFault> _plan;
    private readonly Assortment _assortment;
    private readonly Dictionary<string, Uri> _doors;
    private readonly DrillOperations _operations;
    private readonly RegionFaultInjector _injector;

    private RegionFaultDrill(TwoRegionShop shop, RegionCounters counters, RegionDrillOptions options, string directory, TextWriter progress)
    {
        (_shop, _counters, _options, _progress) = (shop, counters, options, progress);
        _plan = RegionFault.Plan(options.Seed, options.Faults, options.FaultKinds);
        _assortment = new Assortment(_plan.Count + 1, options.Rate);
        _doors = shop.Sites.ToDictionary(s => s.Name, s => shop.Lines.DoorOf(s.Name, s.Orders.Address));
        _operations = new DrillOperations(shop, directory, progress);
        // At durability level Region, a region without a standby does not accept orders, so the injector must not wait for an order.
        _injector = new RegionFaultInjector(shop, _operations, counters, directory,
            options.Durability == Durability.Region ? null : (site, since) => _history.HasAccepted(_doors[site.Name], since));
    }

    /// <summary>Runs the drill on a new system.</summary>
    /// <exception cref="TimeoutException">The system did not start in time.</exception>
    public static async Task<RegionFaultResult> RunAsync(RegionDrillOptions options, string directory, TextWriter progress,
        CancellationToken cancellationToken)
    {
        await progress.WriteLineAsync("Starting two regions.", cancellationToken);
        await using var shop = await TwoRegionShop.StartAsync(directory, options.Latency, options.Durability, automatic: true,
            cancellationToken, isChecked: !options.WithoutPermissionCheck);
        await using var counters = new RegionCounters(shop);
        return await new RegionFaultDrill(shop, counters, options, directory, progress).RunAsync(cancellationToken);
    }

    private async Task<RegionFaultResult> RunAsync(CancellationToken cancellationToken)
    {
        using (var inventory = ShopKeys.NewClient(_shop[TwoRegionShop.FirstActive].Inventory.Address))
        {
            await _assortment.PutAsync(inventory, cancellationToken);
        }
        using var customers = new Customers([.. _doors.Values], _assortment, _history, _options.Seed, _options.Rate);
        using var closing = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var buying = customers.RunAsync(closing.Token);
        await Task.Delay(s_warmUp, cancellationToken);
        var active = _shop[TwoRegionShop.FirstActive];
        for (var number = 0; number < _plan.Count && _violations.Count == 0; number++)
        {
            _assortment.Show(number + 1);
            active = await DoAsync(_plan[number], active, cancellationToken);
        }
        await closing.CancelAsync();
        await buying.WaitAsync(cancellationToken);
        await _progress.WriteLineAsync("No more orders. Waiting until the services have finished their work.", cancellationToken);
        _violations.AddRange(await _operations.CheckAsync(active, _history, _assortment, _gone, cancellationToken));
        return new RegionFaultResult(_records, _history.Accepted.Count, _counters.AtReplica.Count + _counters.AtRegion.Count,
            _violations);
    }

    /// <returns>The region that is active after the fault.</returns>
    private async Task<RegionSite> DoAsync(RegionFault fault, RegionSite active, CancellationToken cancellationToken)
    {
        var standby = _shop.Sites.First(s => s != active);
        // In these faults, an operator promotes the region, so the agent must not promote it first.
        await standby.SetAutomaticAsync(fault.Kind is not (RegionFaultKind.KillInPromotion or RegionFaultKind.EarlyReturn
            or RegionFaultKind.PowerLoss or RegionFaultKind.EmptyReturn));
        await _shop.WaitUntilWholeAsync(cancellationToken);
        await _operations.UntilInSyncAsync(standby, cancellationToken);
        await using var lag = new LagWatch(standby.Agent.Address, _clock);
        lag.Start();
        await DrillOperations.UntilAsync(
            () => lag.CompleteUpTo is not null && _history.HasAccepted(_doors[active.Name], _clock.GetUtcNow() - s_recent),
            $"{active.Name} accepts orders, and {standby.Name} reports its replication lag", cancellationToken);

        var begin = _clock.GetUtcNow();
        var course = new RegionFaultCourse("");
        var now = active;
        try
        {
            course = await _injector.InjectAsync(fault, active, standby, cancellationToken);
            now = await ActiveAsync(cancellationToken);
            var other = _shop.Sites.First(s => s != now);
            // If the agent does not restore the standby in time, an operator runs a failback.
            if (!await _operations.FailBackAsync(other, s_patience, cancellationToken))
            {
                throw new RegionException($"{other.Name} did not become a standby again");
            }
            var end = _clock.GetUtcNow();
            await DrillOperations.UntilAsync(() => _history.HasAccepted(_doors[now.Name], end), $"{now.Name} accepts orders", cancellationToken);
            await DrillOperations.UntilAsync(
                () => _counters.AtReplica.HasAcknowledged(now.Name, end) && _counters.AtRegion.HasAcknowledged(now.Name, end),
                $"{now.Name} increments both counters", cancellationToken);
            await Task.WhenAll(_shop.Sites.Select(site => site.UntilAgentIsHealthyAsync(cancellationToken)));
        }
        catch (Exception e) when (e is TimeoutException or RegionException)
        {
            _violations.Add(new Violation(ViolationKind.NotRecovered, $"after {fault.Kind} of {active.Name} {course.What}: {e.Message}"));
        }
        var record = await CountAsync(fault, course, begin, active, now, lag, cancellationToken);
        CheckCounters(fault, course, active, standby, lag);
        _records.Add(record);
        await _progress.WriteLineAsync(string.Create(CultureInfo.InvariantCulture,
            $"{_records.Count,3} {record.Kind} ({record.What}): {record.ActiveAfter} is active; no orders for {record.Silence.TotalSeconds:0.00} s; {record.Lost} orders lost, {record.LostBeyondLag} of them already replicated; {record.StaleAccepted} orders accepted by a replaced region"),
            cancellationToken);
        return now;
    }

    private async Task<RegionFaultRecord> CountAsync(RegionFault fault, RegionFaultCourse course, DateTimeOffset begin, RegionSite before,
        RegionSite now, LagWatch lag, CancellationToken cancellationToken)
    {
        var silence = _history.LongestSilence(begin, _clock.GetUtcNow());
        // Reads the history before the stored orders, so that an order placed in the meantime does not appear to be lost.
        var told = _history.Accepted.Where(a => !_gone.Contains(a.Key)).ToList();
        var there = await DrillOperations.OrdersAsync(now, cancellationToken);
        var gone = told.Where(a => !there.Contains(a.Key)).ToList();
        _gone.UnionWith(gone.Select(a => a.Key));
        if (course.LostAt is not null)
        {
            // The lost region may have sent an email about an order before the customer received a response.
            var mails = await StateReader.MailsAsync(_shop.MailDirectory);
            _gone.UnionWith(mails.Select(m => m.OrderId).Where(id => !there.Contains(id) && !_history.Accepted.ContainsKey(id)));
        }
        // Counts only requests that were sent after the region had come back, because the response to an older request may arrive late.
        var stale = gone.Count(a => a.Value.By == _doors[before.Name] && a.Value.AskedAt > course.BackAt);
        var complete = course.LostAt is { } lost && _options.Durability != Durability.Region ? lag.CompleteAsOf(lost)
            : course.IsFailover && _options.Durability == Durability.Memory ? begin - s_recent
            : DateTimeOffset.MaxValue;
        var record = new RegionFaultRecord(fault.Kind, course.What, before.Name, now.Name, silence, gone.Count - stale,
            gone.Count(a => a.Value.At < complete && !(a.Value.AskedAt > course.BackAt)), stale);
        if (stale > 0)
        {
            _violations.Add(new Violation(ViolationKind.TwoActiveRegions, $"{before.Name} accepted {stale} orders after {now.Name} had replaced it"));
        }
        if (record.LostBeyondLag > 0)
        {
            _violations.Add(new Violation(ViolationKind.LostOrder, $"{fault.Kind} lost {record.LostBeyondLag} orders that were already replicated"));
        }
        if (course is { LostAt: not null, IsDiskLost: false }
            && !await _operations.AreKeptAsync(gone.Select(a => a.Key), cancellationToken))
        {
            _violations.Add(new Violation(ViolationKind.LostOrder, $"orders that were lost with {before.Name} are missing from the failback files"));
        }
        if (silence > LongestSilence)
        {
            _violations.Add(new Violation(ViolationKind.NotRecovered, string.Create(CultureInfo.InvariantCulture,
                $"no order was accepted for {silence.TotalSeconds:0.0} s during {fault.Kind}")));
        }
        return record;
    }

    private void CheckCounters(RegionFault fault, RegionFaultCourse course, RegionSite before, RegionSite standby, LagWatch lag)
    {
        if (course is { LostAt: { } lost, BackAt: { } back })
        {
            // The values can miss this, because the replaced region's counter may have overtaken the other one.
            if (_counters.AtReplica.HasAcknowledged(standby.Name, lost) && _counters.AtReplica.HasAcknowledged(before.Name, back))
            {
                _violations.Add(new Violation(ViolationKind.TwoActiveRegions, $"{before.Name} accepted writes after it was replaced"));
            }
            // The reported lag can be too low by the duration of the request for it.
            _counters.AtReplica.AllowLoss(before.Name, lag.CompleteAsOf(lost) - s_recent, back);
        }
        foreach (var (level, counter) in new[] { (Durability.Replica, _counters.AtReplica), (Durability.Region, _counters.AtRegion) })
        {
            if (counter.FindStepBack() is { } step)
            {
                _violations.Add(new Violation(ViolationKind.CounterWentBack, $"{fault.Kind}, level {level}: {step}"));
            }
        }
    }

    private async Task<RegionSite> ActiveAsync(CancellationToken cancellationToken)
    {
        await using var looking = _operations.OperatorIn(_shop.Sites[0]);
        string? holder = null;
        await DrillOperations.UntilAsync(async () => (holder = (await looking.StatusAsync(cancellationToken)).LeaseHolder) is not null,
            "a region is active", cancellationToken);
        return _shop[holder!];
    }
}
