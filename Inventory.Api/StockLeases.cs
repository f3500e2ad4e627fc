using AspireRedis.Coordination;
using AspireRedis.Inventory.Reservations;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Inventory;

/// <summary>
/// Manages the leases that protect stock changes. The scripts that change the stock also check the fencing token, so that a paused holder
/// cannot overwrite newer data.
/// </summary>
internal sealed class StockLeases(ILeaseProvider leases, IRedisCommands redis, ProductKeys keys, IOptions<ReservationOptions> options)
{
    /// <summary>
    /// Runs a script while no other client can change the stock of these products. Needs only one round trip if the leases are free.
    /// </summary>
    /// <exception cref="LeaseNotAcquiredException">One of the leases could not be acquired in time.</exception>
    public Task<RedisResult> RunAsync(
        IEnumerable<string> skus, RedisScript script, RedisKey[] scriptKeys, RedisValue[] arguments, Durability durability,
        CancellationToken cancellationToken)
        => redis.EvaluateAsync(script, scriptKeys, arguments,
            new() { Locks = [.. skus.Select(keys.Lease)], LockOptions = new() { Ttl = options.Value.LeaseTtl }, Durability = durability },
            cancellationToken);

    /// <summary>Runs a change with several steps while no other client can change the stock of these products.</summary>
    /// <param name="skus">The products' SKUs.</param>
    /// <param name="changeAsync">The change, which receives the products' leases by SKU.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests while the leases are acquired.</param>
    /// <exception cref="LeaseNotAcquiredException">One of the leases could not be acquired in time.</exception>
    public async Task<T> ChangeAsync<T>(
        IEnumerable<string> skus, Func<IReadOnlyDictionary<string, ILease>, Task<T>> changeAsync, CancellationToken cancellationToken)
    {
        var held = new Dictionary<string, ILease>();
        try
        {
            // Always acquires the leases in the same order. Otherwise, two orders for the same products could cause a deadlock.
            foreach (var sku in skus.Order(StringComparer.Ordinal))
            {
                held.Add(sku, await leases.AcquireAsync(
                    keys.Lease(sku), new LeaseOptions { Ttl = options.Value.LeaseTtl, OnlyFencedWrites = true }, cancellationToken));
            }
            return await changeAsync(held);
        }
        finally
        {
            foreach (var lease in held.Values)
            {
                await lease.DisposeAsync();
            }
        }
    }
}
