using AspireRedis.Contracts;
using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Harness;

/// <summary>The Redis keys of the shop's streams, for tools that read them without the services.</summary>
public sealed class ShopStreams(ShopPartitions partitions)
{
    /// <summary>Gets the partitions of the stream of <see cref="Contracts.OrderPlaced"/>.</summary>
    public IReadOnlyList<string> OrderPlaced => KeysOf("events:order-placed", partitions.Orders);

    /// <summary>Gets the partitions of the stream of <see cref="Contracts.OrderPaid"/>.</summary>
    public IReadOnlyList<string> OrderPaid => KeysOf("events:order-paid", partitions.Orders);

    /// <summary>Gets the partitions of the stream that wakes the projection of the sales figures.</summary>
    public IReadOnlyList<string> SalesChanges => KeysOf("monthly-sales:changes", partitions.Products);

    /// <summary>Gets the partitions of the stream of <see cref="EmailRequested"/>.</summary>
    public IReadOnlyList<string> Mails => KeysOf("email_stream", partitions.Orders);

    /// <summary>Gets the partitions of all streams with a group. A handler publishes only to its own stream or to a later one.</summary>
    public IReadOnlyList<string> All =>
    [
        .. KeysOf("events:reservation-overdue", partitions.Products), .. OrderPlaced, .. KeysOf("events:payments", partitions.Orders),
        .. OrderPaid, .. KeysOf("events:order-ended", partitions.Orders), .. SalesChanges, .. Mails,
    ];

    /// <summary>Returns a key for each partition, such as <c>email_stream:{orders:0}</c>.</summary>
    public static IReadOnlyList<string> KeysOf(string name, Partitions of)
        => [.. Enumerable.Range(0, of.Count).Select(number => $"{name}:{{{of.Name}:{number}}}")];

    /// <summary>Returns null if no reservation, event or timer is open; otherwise, a description of the remaining work.</summary>
    public async Task<string?> UnsettledAsync(IDatabase database)
    {
        foreach (var indexes in KeysOf("index:reserved-items", partitions.Products))
        {
            if (await database.SortedSetLengthAsync($"{indexes}:open") is > 0 and var open)
            {
                return $"{indexes} has {open} open reservations";
            }
        }
        return await UnsettledAsync(database, All);
    }

    /// <summary>Returns null if some streams have no open event or timer; otherwise, a description of the remaining work.</summary>
    public static async Task<string?> UnsettledAsync(IDatabase database, IEnumerable<string> streams)
    {
        foreach (var stream in streams)
        {
            if (await database.SortedSetLengthAsync($"{stream}:schedule") is > 0 and var timers)
            {
                return $"{stream} has {timers} timers";
            }
            foreach (var group in await database.StreamGroupInfoAsync(stream))
            {
                // Does not use the group's "lag" field. After a failover, the new primary may have counted too few reads, and the lag then
                // stays wrong.
                if (group.PendingMessageCount > 0 || await database.StreamRangeAsync(stream, $"({group.LastDeliveredId}", count: 1) is [_])
                {
                    return $"group {group.Name} of {stream} has {group.PendingMessageCount} pending entries, and has read up to "
                        + group.LastDeliveredId;
                }
            }
            if (await database.StreamLengthAsync($"{stream}:dead") is > 0 and var dead)
            {
                return $"{stream} has {dead} dead letters";
            }
        }
        return null;
    }
}
