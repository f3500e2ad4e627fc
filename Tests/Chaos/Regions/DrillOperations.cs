using System.Globalization;
using AspireRedis.Chaos.Checking;
using AspireRedis.Chaos.Load;
using AspireRedis.Regions;
using AspireRedis.LocalServers;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.Chaos.Regions;

/// <summary>Performs the operators' tasks during a drill, and queries the state of the regions.</summary>
/// <param name="shop">The shop under test.</param>
/// <param name="directory">The directory for the failback files.</param>
/// <param name="progress">Receives error reports.</param>
internal sealed class DrillOperations(TwoRegionShop shop, string directory, TextWriter progress)
{
    /// <summary>The time limit for each operation.</summary>
    public static readonly TimeSpan Bound = TimeSpan.FromSeconds(90);

    private const string FilePrefix = "failback-";

    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan s_settleBound = TimeSpan.FromMinutes(4);

    private readonly TimeProvider _clock = TimeProvider.System;
    private int _failbacks;

    /// <summary>Creates a client for an operator in the given region.</summary>
    /// <param name="region">The region.</param>
    /// <param name="witnesses">The connection string of the witnesses, or null to connect to them directly.</param>
    public RegionOperator OperatorIn(RegionSite region, string? witnesses = null)
    {
        var regions = new RegionOptions();
        regions.Bind(new ConfigurationBuilder().AddInMemoryCollection(shop.Regions.ConfigurationOf(region.Name, control: true)).Build());
        regions.Witnesses = witnesses ?? regions.Witnesses;
        return new RegionOperator(regions);
    }

    /// <summary>Returns the IDs of all orders that are stored in a region.</summary>
    public static async Task<HashSet<string>> OrdersAsync(RegionSite region, CancellationToken cancellationToken)
    {
        var primary = await region.Redis.CurrentPrimaryAsync(cancellationToken);
        await using var reader = await StateReader.ConnectAsync(region.Redis.Topology, primary);
        return [.. (await reader.OrdersAsync()).Select(o => o.OrderId)];
    }

    /// <summary>Waits until the other region can see that the lost region's lease has expired.</summary>
    public async Task UntilLeaseIsOverAsync(RegionSite from, CancellationToken cancellationToken)
    {
        await using var operation = OperatorIn(from);
        var bound = _clock.GetUtcNow() + Bound;
        while ((await operation.StatusAsync(cancellationToken)).LeaseHolder is { } holder)
        {
            if (_clock.GetUtcNow() > bound)
            {
                throw new TimeoutException($"{holder} still holds the lease {Bound.TotalSeconds} s after the region was lost.");
            }
            await Task.Delay(s_look, cancellationToken);
        }
    }

    /// <summary>Waits until a region is a standby that has all of the active region's data.</summary>
    public async Task UntilInSyncAsync(RegionSite standby, CancellationToken cancellationToken)
    {
        await using var looking = OperatorIn(standby);
        await UntilAsync(
            async () => (await looking.StatusAsync(cancellationToken)).Regions.First(r => r.Name == standby.Name).IsInSync,
            $"{standby.Name} is in sync", cancellationToken);
    }

    /// <summary>Waits until a lost or damaged region is a standby again. Runs a failback if necessary.</summary>
    /// <param name="lost">The region.</param>
    /// <param name="patience">
    /// The time to wait for the region's agent to restore the standby. After this time, an operator runs a failback.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the region is a standby again; otherwise, false.</returns>
    public async Task<bool> FailBackAsync(RegionSite lost, TimeSpan patience, CancellationToken cancellationToken)
    {
        var since = _clock.GetUtcNow();
        var file = NextFile();
        await using var operation = OperatorIn(lost);
        var reason = "";
        var isDone = false;
        try
        {
            await Poll.UntilAsync(
                async token =>
                {
                    if ((await operation.StatusAsync(token)).Regions.First(r => r.Name == lost.Name).IsInSync
                        && await lost.MissingAsync(token) is null)
                    {
                        return null;
                    }
                    if (isDone || _clock.GetUtcNow() - since < patience)
                    {
                        // Runs only one failback. A second one would not find any lost writes, and would overwrite the file.
                        return "the region is not in sync yet";
                    }
                    try
                    {
                        await operation.FailbackAsync(lost.Name, file, cancellationToken: token);
                        isDone = true;
                        return "the region is not in sync yet";
                    }
                    catch (RegionException e)
                    {
                        return reason = e.Message;
                    }
                },
                Bound, $"{lost.Name} is a standby again", cancellationToken);
        }
        catch (TimeoutException)
        {
            await progress.WriteLineAsync($"    The failback of {lost.Name} failed: {reason}", cancellationToken);
            return false;
        }
        return true;
    }

    /// <summary>Returns whether the failback files contain all orders that were lost with a region.</summary>
    public async Task<bool> AreKeptAsync(IEnumerable<string> gone, CancellationToken cancellationToken)
    {
        var missing = gone.ToHashSet(StringComparer.Ordinal);
        foreach (var path in Directory.EnumerateFiles(directory, FilePrefix + "*"))
        {
            var kept = await File.ReadAllTextAsync(path, cancellationToken);
            missing.RemoveWhere(id => kept.Contains(id, StringComparison.Ordinal));
        }
        if (missing.Count > 0)
        {
            await progress.WriteLineAsync($"    {missing.Count} lost orders are missing from the failback files: {string.Join(", ", missing)}",
                cancellationToken);
        }
        return missing.Count == 0;
    }

    /// <summary>Returns the path for the next failback file.</summary>
    public string NextFile()
        => Path.Combine(directory, string.Create(CultureInfo.InvariantCulture, $"{FilePrefix}{++_failbacks}.ndjson"));

    /// <summary>
    /// Waits until the services have finished their work, and then compares the stored data with the responses that customers received.
    /// </summary>
    /// <param name="active">The active region.</param>
    /// <param name="history">The responses that customers received.</param>
    /// <param name="assortment">The products with their initial stock.</param>
    /// <param name="gone">The orders that were already counted as lost with a region. Their absence is not a violation.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task<IReadOnlyList<Violation>> CheckAsync(RegionSite active, History history, Assortment assortment,
        IReadOnlySet<string> gone, CancellationToken cancellationToken)
    {
        var violations = new List<Violation>();
        var primary = await active.Redis.CurrentPrimaryAsync(cancellationToken);
        await using var reader = await StateReader.ConnectAsync(active.Redis.Topology, primary);
        var bound = _clock.GetUtcNow() + s_settleBound;
        while (await reader.UnsettledAsync() is { } unsettled)
        {
            if (_clock.GetUtcNow() > bound)
            {
                violations.Add(new Violation(ViolationKind.NotSettled, unsettled));
                break;
            }
            await Task.Delay(s_look, cancellationToken);
        }
        // Ignores emails about lost orders. An order is not lost if it was placed again with the same idempotency key.
        var orders = await reader.OrdersAsync();
        var lost = gone.Except(orders.Select(o => o.OrderId)).ToHashSet(StringComparer.Ordinal);
        var purchases = history.Purchases.Select(p => p with { Acknowledged = [.. p.Acknowledged.Where(id => !lost.Contains(id))] });
        var mails = (await StateReader.MailsAsync(shop.MailDirectory)).Where(m => !lost.Contains(m.OrderId));
        var seen = new Observations([.. purchases], orders, await reader.ProductsAsync(assortment.Initial), await reader.HeldAsync(),
            [.. mails]);
        violations.AddRange(Checker.Check(seen));
        violations.AddRange(shop.Sites.SelectMany(s => s.Services.Append(s.Agent)).Select(s => s.Crash).OfType<string>()
            .Select(c => new Violation(ViolationKind.Crash, c)));
        return violations;
    }

    public static Task UntilAsync(Func<bool> condition, string what, CancellationToken cancellationToken)
        => UntilAsync(() => Task.FromResult(condition()), what, cancellationToken);

    /// <exception cref="TimeoutException">The condition did not become true within <see cref="Bound"/>.</exception>
    public static Task UntilAsync(Func<Task<bool>> condition, string what, CancellationToken cancellationToken)
        => Poll.UntilAsync(async _ => await condition() ? null : "not yet", Bound, what, cancellationToken);
}
