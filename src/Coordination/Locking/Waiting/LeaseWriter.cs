using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Sends the calls that grant or renew a lease, and waits for the replicas. Safe for concurrent use.</summary>
internal sealed class LeaseWriter(DurableWriter writer, DefaultDurability defaults)
{
    /// <summary>Returns the level for the next call. It can rise while a lease is held, if the primary gains a replica.</summary>
    public async ValueTask<Durability> LevelOfAsync(LeaseWaiter waiter)
    {
        var level = waiter.Options.Durability ?? await defaults.ForAsync(waiter.Keys[0], CancellationToken.None).ConfigureAwait(false);
        return level == Durability.Region ? Durability.Replica : level;
    }

    /// <exception cref="NotDurableException">Too few replicas acknowledged that the lease was granted or renewed.</exception>
    public async Task<RedisResult> SendAsync(RedisScript script, RedisKey[] keys, RedisValue[] arguments, Durability level)
    {
        try
        {
            return await writer.EvaluateAsync(script, keys, arguments, level, CancellationToken.None).ConfigureAwait(false);
        }
        catch (NotDurableException e) when (IsRefusal(e.Result))
        {
            // The caller holds nothing that a failover could lose.
            return e.Result;
        }
    }

    // A renewal replies with a number, and an acquisition with a list that begins with one.
    private static bool IsRefusal(RedisResult reply)
    {
        var status = reply.Length > 0 ? reply[0] : reply;
        return (int)status == 0;
    }
}
