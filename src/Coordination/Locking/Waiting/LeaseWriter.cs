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

    /// <summary>Returns a group that combines the concurrent calls of a script at one level.</summary>
    public ScriptGroup CreateGroup(RedisScript script, Durability level)
        => new DurableScriptGroup(script, writer, level) { KeepsCallersTogether = true };

    /// <exception cref="NotDurableException">Too few replicas acknowledged the call.</exception>
    public Task<RedisResult> SendAsync(RedisScript script, RedisKey[] keys, RedisValue[] arguments, Durability level)
        => writer.EvaluateAsync(script, keys, arguments, level, CancellationToken.None);
}
