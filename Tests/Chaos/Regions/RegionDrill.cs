using System.Globalization;
using System.Net;
using AspireRedis.Chaos.Checking;
using AspireRedis.Chaos.Load;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using static AspireRedis.Chaos.Regions.DrillOperations;

namespace AspireRedis.Chaos.Regions;

/// <summary>
/// Repeatedly kills the active region while customers place orders, and measures downtime and lost orders until the other region is
/// promoted. Each lost region first returns with its old data, to check that it does not accept orders. It then becomes the standby.
/// </summary>
internal sealed class RegionDrill(TwoRegionShop shop, RegionDrillOptions options, string directory, TextWriter progress) : IDisposable
{
    private static readonly TimeSpan s_steadyPeriod = TimeSpan.FromSeconds(8);
    private static readonly TimeSpan s_settleBound = TimeSpan.FromMinutes(4);
    private static readonly TimeSpan s_stale = TimeSpan.FromSeconds(4);

    private readonly TimeProvider _clock = TimeProvider.System;
    private readonly DrillOperations _operations = new(shop, directory, progress);
    private readonly History _history = new(TimeProvider.System);
    private readonly Assortment _assortment = new(options.Promotions + options.Switches + 1, options.Rate);
    private readonly HashSet<string> _gone = new(StringComparer.Ordinal);
    private readonly List<RegionLoss> _losses = [];
    private readonly List<RegionSwitched> _switches = [];
    private readonly HttpClient _http = new() { Timeout = TimeSpan.FromSeconds(5) };

    /// <summary>Runs the drill on a new system.</summary>
    /// <exception cref="TimeoutException">The system did not start, or did not recover in time.</exception>
    public static async Task<RegionDrillResult> RunAsync(RegionDrillOptions options, string directory, TextWriter progress,
        CancellationToken cancellationToken)
    {
        await progress.WriteLineAsync("Starting two regions.", cancellationToken);
        await using var shop = await TwoRegionShop.StartAsync(directory, options.Latency, options.Durability, automatic: true,
            cancellationToken, isChecked: !options.WithoutPermissionCheck);
        using var drill = new RegionDrill(shop, options, directory, progress);
        return await drill.RunAsync(cancellationToken);
    }

    public void Dispose() => _http.Dispose();

    private async Task<RegionDrillResult> RunAsync(CancellationToken cancellationToken)
    {
        using (var inventory = ShopKeys.NewClient(shop[TwoRegionShop.FirstActive].Inventory.Address))
        {
            await _assortment.PutAsync(inventory, cancellationToken);
        }
        using var customers = new Customers([.. shop.Sites.Select(s => s.Orders.Address)], _assortment, _history, options.Seed,
            options.Rate);
        using var closing = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var buying = customers.RunAsync(closing.Token);
        await UntilShopKeepsUpAsync(customers, cancellationToken);
        var active = TwoRegionShop.FirstActive;
        for (var number = 0; number < options.Switches; number++)
        {
            _assortment.Show(number + 1);
            active = await SwitchAsync(active, customers, cancellationToken);
        }
        for (var number = 0; number < options.Promotions; number++)
        {
            _assortment.Show(options.Switches + number + 1);
            active = await LoseAsync(active, automatic: number % 2 == 0, customers, cancellationToken);
        }
        await closing.CancelAsync();
        await buying.WaitAsync(cancellationToken);
        await progress.WriteLineAsync("No more orders. Waiting until the services have finished their work.", cancellationToken);
        var violations = await _operations.CheckAsync(shop[active], _history, _assortment, _gone, cancellationToken);
        return new RegionDrillResult(_losses, _switches, _history.Accepted.Count, violations);
    }

    /// <returns>The region that is active afterwards.</returns>
    private async Task<string> LoseAsync(string active, bool automatic, Customers customers, CancellationToken cancellationToken)
    {
        var lost = shop[active];
        var other = shop.Sites.First(s => s.Name != active);
        await other.SetAutomaticAsync(automatic);
        await shop.WaitUntilWholeAsync(cancellationToken);
        await using var lag = new LagWatch(other.Agent.Address, _clock);
        lag.Start();
        await UntilAsync(
            () => lag.CompleteUpTo is not null
                && _history.HasAccepted(lost.Orders.Address, _clock.GetUtcNow() - TimeSpan.FromSeconds(1)),
            $"{lost.Name} accepts orders, and {other.Name} reports its replication lag", cancellationToken);
        await _operations.UntilInSyncAsync(other, cancellationToken);
        // Services without the regions' configuration reject requests with durability level "region".
        customers.AsksForRegion = !options.WithoutPermissionCheck;
        // Varies the delay, so that the region is not always lost at the same moment after the change above.
        await Task.Delay(TimeSpan.FromSeconds(1 + (options.Seed + _losses.Count) % 3), cancellationToken);

        var killed = _clock.GetUtcNow();
        lost.Kill();
        var dead = _clock.GetUtcNow();
        // Durability level "region" is unavailable while there is no standby.
        customers.AsksForRegion = false;
        var complete = lag.CompleteUpTo!.Value;
        DateTimeOffset? commanded = null;
        if (!automatic)
        {
            commanded = await PromoteAsync(other, cancellationToken);
        }
        DateTimeOffset? first = null;
        if (options.Durability == Durability.Region)
        {
            // Waits for the lease instead of an order, because at durability level Region, orders are not accepted without a standby.
            await using var looking = _operations.OperatorIn(other);
            await UntilAsync(async () => (await looking.StatusAsync(cancellationToken)).LeaseHolder == other.Name, $"{other.Name} is active",
                cancellationToken);
        }
        else
        {
            await UntilAsync(() => (first = _history.FirstAcceptedBy(other.Orders.Address, killed)) is not null, $"{other.Name} accepts orders",
                cancellationToken);
        }

        // Considers only orders from before the loss, because new orders are still arriving.
        var before = _history.Accepted.Where(a => a.Value.By == lost.Orders.Address && a.Value.At <= dead).ToList();
        HashSet<string> there = [];
        await UntilAsync(async () => (there = await OrdersAsync(other, cancellationToken)).Count > 0, $"{other.Name} has orders", cancellationToken);
        var gone = before.Where(a => !_gone.Contains(a.Key) && !there.Contains(a.Key)).ToList();
        _gone.UnionWith(gone.Select(a => a.Key));
        // These orders had already been paid and confirmed by email when the region was lost, but the customer had not yet received a
        // response.
        _gone.UnionWith((await StateReader.MailsAsync(shop.MailDirectory)).Select(m => m.OrderId)
            .Where(id => !there.Contains(id) && !_history.Accepted.ContainsKey(id)));

        var stale = await TryStaleAsync(lost, cancellationToken);
        var isBack = await _operations.FailBackAsync(lost, patience: TimeSpan.Zero, cancellationToken);
        var isKept = await _operations.AreKeptAsync(gone.Select(a => a.Key), cancellationToken);
        if (!isBack)
        {
            // Rebuilds the region from scratch, so that the drill can continue.
            lost.Kill();
            await shop.Regions.RebuildAsync(lost.Name, cancellationToken);
            await lost.StartAsync(cancellationToken);
        }
        var loss = new RegionLoss(lost.Name, automatic, first - killed, first - commanded, gone.Count,
            gone.Count == 0 ? TimeSpan.Zero : killed - gone.Min(a => a.Value.At), gone.Count(a => a.Value.At < complete),
            gone.Count(a => a.Value.InBothRegions), stale, isBack && isKept);
        _losses.Add(loss);
        await progress.WriteLineAsync(string.Create(CultureInfo.InvariantCulture,
            $"{_losses.Count,3} {lost.Name} lost: {other.Name} ")
            + (loss.Rto is { } rto ? string.Create(CultureInfo.InvariantCulture, $"accepts orders after {rto.TotalSeconds:0.00} s") : "is promoted")
            + (loss.Promotion is { } promotion ? string.Create(CultureInfo.InvariantCulture, $", {promotion.TotalSeconds:0.00} s after the command")
                : ", automatically")
            + string.Create(CultureInfo.InvariantCulture,
                $"; {loss.LostOrders} of {before.Count} orders lost (lag {(killed - complete).TotalSeconds:0.00} s, {loss.LostBeyondLag} of them already replicated); {loss.StaleAccepted} accepted by {lost.Name} after its return{(loss.IsBack ? "" : "; its failback failed or did not save all lost orders")}"),
            cancellationToken);
        return other.Name;
    }

    /// <returns>The region that is active afterwards.</returns>
    private async Task<string> SwitchAsync(string active, Customers customers, CancellationToken cancellationToken)
    {
        var (from, to) = (shop[active], shop.Sites.First(s => s.Name != active));
        await shop.WaitUntilWholeAsync(cancellationToken);
        await UntilAsync(() => _history.HasAccepted(from.Orders.Address, _clock.GetUtcNow() - TimeSpan.FromSeconds(1)), $"{from.Name} accepts orders",
            cancellationToken);
        await using var operation = _operations.OperatorIn(to);
        var begin = _clock.GetUtcNow();
        var result = await operation.SwitchAsync(to.Name, cancellationToken);
        var done = _clock.GetUtcNow();
        await UntilAsync(() => _history.FirstAcceptedBy(to.Orders.Address, begin) is not null, $"{to.Name} accepts orders", cancellationToken);
        // The failures of a switch include those of the backlog that it causes.
        await UntilShopKeepsUpAsync(customers, cancellationToken);
        var there = await OrdersAsync(to, cancellationToken);
        var lost = _history.Accepted.Where(a => a.Value.By == from.Orders.Address && a.Value.At <= done && !_gone.Contains(a.Key)
            && !there.Contains(a.Key)).Select(a => a.Key).ToList();
        _gone.UnionWith(lost);
        var failures = _history.AnswersSince(begin).Where(a => a.Failed).ToList();
        var switched = new RegionSwitched(result.Held, _history.LongestWait(begin, _clock.GetUtcNow()), failures.Count, lost.Count);
        _switches.Add(switched);
        await progress.WriteLineAsync(string.Create(CultureInfo.InvariantCulture,
            $"{_switches.Count,3} {from.Name} to {to.Name}: no writes for {switched.Held.TotalMilliseconds:0} ms, slowest order {switched.LongestOrder.TotalSeconds:0.00} s, {switched.Failed} failed, {switched.Lost} lost"),
            cancellationToken);
        foreach (var (answer, count) in failures.CountBy(a => a.Answer))
        {
            await progress.WriteLineAsync($"    {count} failed with {answer}", cancellationToken);
        }
        return to.Name;
    }

    /// <summary>Waits until, for a whole period, no more customers have been waiting than arrive in one second.</summary>
    private Task UntilShopKeepsUpAsync(Customers customers, CancellationToken cancellationToken)
    {
        var lastBehind = _clock.GetTimestamp();
        return UntilAsync(KeepsUp, $"the shop keeps up with {customers.Rate} customers per second", cancellationToken);

        bool KeepsUp()
        {
            if (customers.Waiting > customers.Rate)
            {
                lastBehind = _clock.GetTimestamp();
            }
            return _clock.GetElapsedTime(lastBehind) >= s_steadyPeriod;
        }
    }

    /// <summary>Promotes a region after the other region's lease has expired.</summary>
    /// <returns>The time at which the promotion started.</returns>
    private async Task<DateTimeOffset> PromoteAsync(RegionSite region, CancellationToken cancellationToken)
    {
        await _operations.UntilLeaseIsOverAsync(region, cancellationToken);
        await using var operation = _operations.OperatorIn(region);
        var commanded = _clock.GetUtcNow();
        await operation.PromoteAsync(region.Name, acceptLoss: false, cancellationToken);
        return commanded;
    }

    /// <summary>
    /// Restarts a lost region with its old data, and lets customers send orders to it. Starts the region's agent last, so that at first
    /// only the missing write permit prevents the region from accepting orders.
    /// </summary>
    /// <returns>The number of orders that the region acknowledged, which must be zero.</returns>
    private async Task<int> TryStaleAsync(RegionSite lost, CancellationToken cancellationToken)
    {
        var since = _clock.GetUtcNow();
        await lost.StartAsync(cancellationToken, withAgent: false);
        await UntilAsync(async () => await AnswersAsync(lost), $"{lost.Name} is back", cancellationToken);
        await Task.Delay(s_stale, cancellationToken);
        if (options.WithoutPermissionCheck)
        {
            // The control experiment needs at least one stale order, and the services may start slowly on a busy machine.
            await Poll.UntilAsync(_ => Task.FromResult(Stale() > 0 ? null : "not yet"), s_settleBound,
                $"{lost.Name} accepts orders, although it was replaced", cancellationToken);
        }
        await lost.StartAsync(cancellationToken);
        return Stale();

        // The simulated customers send half of their requests to this region.
        int Stale() => _history.Accepted.Values.Count(a => a.By == lost.Orders.Address && a.At > since);
    }

    private async Task<bool> AnswersAsync(RegionSite site)
    {
        try
        {
            using var refused = await _http.PostAsJsonAsync(new Uri(site.Orders.Address, "/orders"),
                new { userId = "nobody", email = "nobody@example.org", lines = Array.Empty<object>() });
            return refused.StatusCode is HttpStatusCode.BadRequest or HttpStatusCode.ServiceUnavailable
                or HttpStatusCode.UnprocessableEntity;
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException)
        {
            return false;
        }
    }
}
