using AspireRedis.Contracts;
using AspireRedis.Coordination;

namespace AspireRedis.Inventory.Reservations;

/// <summary>Reserves products that are in different partitions, so that no single transaction can change them all.</summary>
/// <remarks>It runs only if <c>Orders:Partitions</c> is above 1, as on a cluster. Otherwise, <see cref="Stock"/> suffices.</remarks>
internal sealed class CrossPartitionStock(Stock stock, IRedisStore store, ILeaseProvider leases, ShopPartitions partitions)
{
    public bool IsNeededFor(IEnumerable<ReservationLine> lines) => lines.DistinctBy(PartitionOf).Count() > 1;

    /// <inheritdoc cref="Stock.ReserveAsync"/>
    /// <remarks>If this process dies halfway, the <see cref="Reminders"/> free the items.</remarks>
    public async Task<LineCheck[]> ReserveAsync(Buyer buyer, IReadOnlyList<ReservationLine> lines, CancellationToken cancellationToken)
    {
        // Each commit checks its leases and waits for the replicas, so the leases need not wait too.
        var waiting = new LeaseOptions { WaitTimeout = Stock.LockTimeout, Durability = Durability.Memory };
        await using var held = await leases.AcquireAsync(stock.LocksOf(lines), waiting, cancellationToken);

        var checks = await InEachPartitionAsync(stock.CheckAsync);
        if (checks.Any(check => check.IsRefused))
        {
            return checks;
        }
        return await InEachPartitionAsync(CheckAndSetAsideAsync);

        async Task<LineCheck[]> InEachPartitionAsync(
            Func<IRedisTransaction, Buyer, IEnumerable<ReservationLine>, Task<LineCheck[]>> stepAsync)
        {
            List<Task<LineCheck[]>> transactions = [];
            foreach (var group in lines.GroupBy(PartitionOf))
            {
                var fenced = new RedisTransactionOptions { Leases = stock.LocksOf(group).ConvertAll(name => held[name]) };
                // A cancellation must not leave the items of only some partitions reserved.
                transactions.Add(store.TransactAsync(tx => stepAsync(tx, buyer, group), fenced, CancellationToken.None));
            }
            var results = await Task.WhenAll(transactions);
            return [.. results.SelectMany(result => result)];
        }
    }

    private async Task<LineCheck[]> CheckAndSetAsideAsync(IRedisTransaction tx, Buyer buyer, IEnumerable<ReservationLine> lines)
    {
        var checks = await stock.CheckAsync(tx, buyer, lines);
        if (!checks.Any(check => check.IsRefused))
        {
            await stock.SetAsideAsync(tx, buyer, checks);
        }
        return checks;
    }

    private int PartitionOf(ReservationLine line) => partitions.Products.NumberOf(line.Sku);
}
