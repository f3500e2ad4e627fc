using AspireRedis.Chaos.Checking;
using AspireRedis.Regions;
using AspireRedis.LocalServers;
using StackExchange.Redis;

namespace AspireRedis.Chaos.Regions;

/// <summary>
/// Checks the consistency of a shop's stored data. Responses, initial stock and emails are unknown, so the checker receives values that
/// match the orders.
/// </summary>
internal static class StoredShop
{
    private static readonly TimeSpan s_settleBound = TimeSpan.FromMinutes(5);

    /// <summary>Waits until the services have finished their work, and returns descriptions of all inconsistencies.</summary>
    public static async Task<IReadOnlyList<string>> CheckAsync(
        RegionOptions options, string region, TextWriter progress, CancellationToken cancellationToken)
    {
        await using var looking = new RegionOperator(options);
        var status = await looking.StatusAsync(cancellationToken);
        var primary = status.Regions.First(r => r.Name == region).Head
            ?? throw new RegionException($"Cannot check the data, because the primary in {region} is unreachable.", isChanged: true);
        var connection = ConfigurationOptions.Parse(options.Regions.First(r => r.Name == region).ConnectionString);
        connection.EndPoints.Clear();
        connection.EndPoints.Add(primary);
        connection.ServiceName = null;
        await using var reader = await StateReader.ConnectAsync(connection);
        await progress.WriteLineAsync("Waiting until the services have finished their work.");
        var violations = new List<Violation>();
        try
        {
            await Poll.UntilAsync(_ => reader.UnsettledAsync(), s_settleBound, "all events are handled", cancellationToken);
        }
        catch (TimeoutException)
        {
            violations.Add(new Violation(ViolationKind.NotSettled, await reader.UnsettledAsync() ?? "the services finished their work only after the time limit"));
        }
        violations.AddRange(await CheckAsync(reader));
        return [.. violations.Select(v => $"{v.Kind}: {v.Detail}")];
    }

    private static async Task<IEnumerable<Violation>> CheckAsync(StateReader reader)
    {
        // Uses the order ID as the customer ID, because the checker expects one order per customer, but real customers may have several.
        // For the stock, a cancelled or refunded order is the same as a rejected one.
        var orders = (await reader.OrdersAsync())
            .Select(o => o with { UserId = o.OrderId, Status = o.Status is "cancelled" or "refunded" ? "rejected" : o.Status }).ToList();
        var purchases = orders.Select(o => new Purchase(o.OrderId, "", o.Lines, o.Status == "confirmed", [o.OrderId], Refused: false));
        var sold = orders.Where(o => o.Status != "rejected").SelectMany(o => o.Lines).ToLookup(l => l.Sku, l => l.Quantity);
        var skus = await reader.SkusAsync();
        var products = (await reader.ProductsAsync(skus.ToDictionary(sku => sku, _ => 0)))
            .Select(p => p with { Initial = (p.Left ?? 0) + sold[p.Sku].Sum() });
        if (await reader.MayHaveDeletedOrdersAsync())
        {
            products = products.Select(p => p with { Counted = sold[p.Sku].Sum() });
        }
        var seen = new Observations([.. purchases], orders, [.. products], await reader.HeldAsync(), []);
        return Checker.Check(seen).Where(v => v.Kind != ViolationKind.MissingMail);
    }
}
