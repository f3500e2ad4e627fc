using System.Collections.Concurrent;
using AspireRedis.Coordination.Failover;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Chooses the durability for callers that specify none: the configured level, or else <see cref="Durability.Replica"/> if the deployment
/// has replicas. Safe for concurrent use.
/// </summary>
internal sealed class DefaultDurability(RedisDeployment deployment, Durability? configured = null)
{
    private const long RecheckMilliseconds = 5000;

    // The last check of each primary, and the time at which it began.
    private readonly ConcurrentDictionary<RedisPrimary, (Task Check, long At)> _checks = new();

    // Never reset. Otherwise, writes would silently become less durable while a replica is down.
    private volatile bool _hasReplicas;

    /// <summary>Returns the level for a write to a key.</summary>
    /// <exception cref="RedisUnavailableException">The primary did not reply.</exception>
    public async ValueTask<Durability> ForAsync(RedisKey key, CancellationToken cancellationToken)
    {
        if (configured is { } level)
        {
            return level;
        }
        var primary = deployment.PrimaryOf(key);
        if (_hasReplicas || primary.Follower is not null)
        {
            return Durability.Replica;
        }
        if (!_checks.TryGetValue(primary, out var last) || last.Check.IsFaulted || Environment.TickCount64 - last.At > RecheckMilliseconds)
        {
            _checks[primary] = last = (CheckAsync(primary), Environment.TickCount64);
        }
        await last.Check.WaitAsync(cancellationToken).ConfigureAwait(false);
        return _hasReplicas ? Durability.Replica : Durability.Memory;
    }

    private async Task CheckAsync(RedisPrimary primary)
    {
        var (_, info) = await primary.InfoAsync("replication", CancellationToken.None).AsReadAsync().ConfigureAwait(false);
        if (NodeFields.OfInfo(info).Replicas.Any(replica => replica["state"] == "online"))
        {
            _hasReplicas = true;
        }
    }
}
