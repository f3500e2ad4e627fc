using System.Globalization;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Inventory.Reservations;

/// <summary>Specifies the result of <c>take-items.lua</c> for one line.</summary>
internal enum TakeOutcome
{
    /// <summary>The items are reserved for the order.</summary>
    Taken,

    /// <summary>The items can be reserved.</summary>
    Free,

    /// <summary>The order already has a reservation for a different quantity.</summary>
    Differs,

    /// <summary>The reservation has ended, and the items are back in stock.</summary>
    Ended,

    /// <summary>Too few items are in stock.</summary>
    Short,

    /// <summary>The product does not exist.</summary>
    Unknown,

    /// <summary>The price differs from the expected one.</summary>
    Repriced,

    /// <summary>A newer lease holder has already changed the stock.</summary>
    Stale,
}

/// <summary>The outcome for one line of a reservation.</summary>
/// <param name="Line">The requested items.</param>
/// <param name="Outcome">The outcome.</param>
/// <param name="Price">The price of one item, or 0 if the product does not exist.</param>
internal sealed record TakenLine(ReservationLine Line, TakeOutcome Outcome, decimal Price)
{
    public bool IsRefused => Outcome is not (TakeOutcome.Taken or TakeOutcome.Free);
}

/// <summary>
/// Stores reservations in Redis. The key <c>product:{sku}:reservation:ID</c> contains the quantity and the price for an order. The script
/// that changes the stock also writes this key, so that a repeated request does not reserve the items twice.
/// </summary>
internal sealed class ReservationStore(
    RedisDeployment redis, DurableWriter writer, StockLeases leases, ProductKeys keys, IOptions<ReservationOptions> options)
{
    private static readonly RedisScript s_take = RedisScript.Load<ReservationStore>("take-items", repeatable: true);
    private static readonly RedisScript s_giveBack = RedisScript.Load<ReservationStore>("give-items-back", repeatable: true);

    // With a single primary, the reservation becomes durable together with its order. In a cluster, the order may be on another primary.
    private Durability DurabilityOfReservations => redis.IsCluster ? options.Value.Durability : Durability.Memory;

    /// <summary>Reserves either all items of an order or none. All products must be in the same partition.</summary>
    /// <exception cref="LeaseLostException">
    /// A product already has a higher fencing token, because the server's clock was set back.
    /// </exception>
    public async Task<IReadOnlyList<TakenLine>> TakeAsync(
        string orderId, IReadOnlyList<ReservationLine> lines, CancellationToken cancellationToken)
    {
        var taken = ReadOutcomes(lines, await leases.RunAsync(lines.Select(line => line.Sku), s_take, KeysToTake(orderId, lines),
            ArgumentsToTake(orderId, lines, _ => "own"), DurabilityOfReservations, cancellationToken));
        return taken.Find(line => line.Outcome == TakeOutcome.Stale) is { } stale
            ? throw new LeaseLostException(keys.Lease(stale.Line.Sku)) : taken;
    }

    /// <summary>Reserves an order's items in several partitions. In each partition, reserves either all items or none.</summary>
    /// <param name="orderId">The order ID.</param>
    /// <param name="lines">The requested items.</param>
    /// <param name="held">The products' leases by SKU, or null to only check whether the items can be reserved.</param>
    /// <exception cref="LeaseLostException">Another client has acquired one of the leases and changed the stock.</exception>
    public async Task<IReadOnlyList<TakenLine>> TakeAsync(
        string orderId, IReadOnlyList<ReservationLine> lines, IReadOnlyDictionary<string, ILease>? held)
    {
        var taken = await Task.WhenAll(lines.GroupBy(line => keys.DeadlinesOf(line.Sku), async (_, partition) =>
        {
            ReservationLine[] some = [.. partition];
            return ReadOutcomes(some, await writer.EvaluateAsync(s_take, KeysToTake(orderId, some),
                ArgumentsToTake(orderId, some, sku => held?[sku].FencingToken ?? RedisValue.EmptyString), DurabilityOfReservations,
                CancellationToken.None));
        }));
        var byLine = taken.SelectMany(partition => partition).ToDictionary(line => line.Line);
        return byLine.Values.FirstOrDefault(line => line.Outcome == TakeOutcome.Stale) is { } stale
            ? throw held![stale.Line.Sku].ReportFenceRejection() : [.. lines.Select(line => byLine[line])];
    }

    /// <summary>Returns an order's items to stock. Repeating the call has no effect.</summary>
    /// <param name="lease">The product's lease.</param>
    /// <param name="orderId">The order ID.</param>
    /// <param name="sku">The product's SKU.</param>
    /// <param name="placedQuantity">
    /// The quantity if the order was placed, which is needed if the reservation has expired; otherwise, null.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if items were returned; false if there were none.</returns>
    public async Task<bool> GiveBackAsync(
        ILease lease, string orderId, string sku, int? placedQuantity, CancellationToken cancellationToken)
    {
        var outcome = (string?)await writer.EvaluateAsync(s_giveBack, KeysOf(orderId, sku),
            [lease.FencingToken, Member(orderId, sku), (long)options.Value.RetentionPeriod.TotalMilliseconds,
                .. placedQuantity is { } quantity ? new RedisValue[] { quantity } : []],
            // If the order was placed, it is settled next, and the items would not be returned again after a failover. Otherwise, the
            // reservation keeps its deadline until the items have been returned.
            placedQuantity is null ? Durability.Memory : options.Value.Durability, cancellationToken);
        return outcome == "stale" ? throw lease.ReportFenceRejection() : outcome == "given";
    }

    /// <summary>Returns a partition's reservations whose deadline has passed.</summary>
    public async Task<IReadOnlyList<(string OrderId, string Sku)>> FindOverdueAsync(int partition, CancellationToken cancellationToken)
    {
        var deadlines = keys.Deadlines(partition);
        var overdue = await redis.RunAsync(deadlines, async database => await database.SortedSetRangeByScoreAsync(
            deadlines, stop: await ServerTimeAsync(database), take: 1000, flags: CommandFlags.DemandMaster),
            repeatable: true, cancellationToken);
        return [.. overdue.Select(member => ((string)member!).Split(':', 2)).Select(parts => (parts[0], parts[1]))];
    }

    /// <summary>Removes the deadline of a reservation whose order was placed.</summary>
    public Task KeepAsync(string orderId, string sku, CancellationToken cancellationToken)
        => redis.RunAsync(keys.DeadlinesOf(sku), database => database.SortedSetRemoveAsync(keys.DeadlinesOf(sku), Member(orderId, sku)),
            repeatable: true, cancellationToken);

    /// <summary>Changes the deadline of a reservation, if it still has one.</summary>
    public Task MoveDeadlineAsync(string orderId, string sku, TimeSpan fromNow, CancellationToken cancellationToken)
        => redis.RunAsync(keys.DeadlinesOf(sku), async database => await database.SortedSetUpdateAsync(
            keys.DeadlinesOf(sku), Member(orderId, sku), await ServerTimeAsync(database) + fromNow.TotalMilliseconds, SortedSetWhen.Exists),
            repeatable: true, cancellationToken);

    public static RedisValue Member(string orderId, string sku) => $"{orderId}:{sku}";

    /// <summary>Returns the server's time in milliseconds, because the scripts also use the server's clock for deadlines.</summary>
    private static async Task<long> ServerTimeAsync(IDatabase database)
    {
        var time = (RedisResult[])(await database.ExecuteAsync("TIME", [], CommandFlags.DemandMaster))!;
        return ((long)time[0] * 1000) + ((long)time[1] / 1000);
    }

    private RedisKey[] KeysToTake(string orderId, IReadOnlyList<ReservationLine> lines)
        => [keys.DeadlinesOf(lines[0].Sku),
            .. lines.SelectMany(line => new[] { keys.Product(line.Sku), keys.Reservation(orderId, line.Sku) })];

    private RedisValue[] ArgumentsToTake(string orderId, IEnumerable<ReservationLine> lines, Func<string, RedisValue> fencingTokenOf)
        => [orderId, (long)options.Value.UnplacedOrderTimeout.TotalMilliseconds, .. lines.SelectMany(line => new RedisValue[]
        {
            line.Sku, line.Quantity, line.ExpectedPrice is { } price ? ProductStore.PriceText(price) : "", fencingTokenOf(line.Sku),
        })];

    private static List<TakenLine> ReadOutcomes(IEnumerable<ReservationLine> lines, RedisResult reply)
        => [.. lines.Select((line, i) => new TakenLine(line, Enum.Parse<TakeOutcome>((string)reply[2 * i]!, ignoreCase: true),
            reply[(2 * i) + 1].IsNull ? 0 : decimal.Parse((string)reply[(2 * i) + 1]!, CultureInfo.InvariantCulture)))];

    private RedisKey[] KeysOf(string orderId, string sku) => [keys.Product(sku), keys.Reservation(orderId, sku), keys.DeadlinesOf(sku)];
}
