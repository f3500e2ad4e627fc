using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Provides a <see cref="RedisPrimary"/> for each shard of a cluster. Safe for concurrent use.</summary>
internal sealed class ClusterPrimaries
{
    private readonly Lock _lock = new();
    private readonly RedisPrimary _nowhere;
    private RedisPrimary?[] _primaries = [];

    /// <param name="cluster">The follower that tracks the shards.</param>
    /// <param name="options">The connection options that apply while no shard is known.</param>
    public ClusterPrimaries(ClusterFollower cluster, ConfigurationOptions options)
    {
        Cluster = cluster;
        _nowhere = new RedisPrimary(() => throw Nowhere(), () => options, owner: PrimaryOf, index: -1) { Clock = cluster.Clock };
    }

    public ClusterFollower Cluster { get; }

    /// <summary>Gets the primaries of all shards that serve slots.</summary>
    public IReadOnlyList<RedisPrimary> All => [.. Cluster.Shards.Select(PrimaryOf)];

    /// <summary>Gets the primary of an arbitrary shard. While no shard is known, its commands fail and are retried.</summary>
    public RedisPrimary Any => Cluster.Shards is [var first, ..] ? PrimaryOf(first) : _nowhere;

    /// <summary>
    /// Returns the primary that serves a key. While the shard is unknown, commands on the returned primary fail and are retried.
    /// </summary>
    public RedisPrimary PrimaryOf(RedisKey key) => Cluster.ShardOf(KeySlot.Of(key)) is { } shard ? PrimaryOf(shard) : _nowhere;

    /// <summary>Returns the primary that serves all keys of a script.</summary>
    /// <exception cref="ArgumentException">The keys are in different slots, so no node would accept the script.</exception>
    public RedisPrimary PrimaryOf(RedisKey[] keys)
    {
        var slot = KeySlot.Of(keys[0]);
        for (var i = 1; i < keys.Length; i++)
        {
            if (KeySlot.Of(keys[i]) != slot)
            {
                throw new ArgumentException(
                    $"'{keys[0]}' and '{keys[i]}' are in different slots of the cluster. All keys of a script must have the same hash tag, for example 'stock:{{5}}' and 'orders:{{5}}'.",
                    nameof(keys));
            }
        }
        return Cluster.ShardOf(slot) is { } shard ? PrimaryOf(shard) : _nowhere;
    }

    private RedisPrimary PrimaryOf(ClusterShard shard)
    {
        var primaries = Volatile.Read(ref _primaries);
        return shard.Index < primaries.Length && primaries[shard.Index] is { } primary ? primary : AddPrimary(shard);
    }

    private RedisPrimary AddPrimary(ClusterShard shard)
    {
        lock (_lock)
        {
            if (shard.Index < _primaries.Length && _primaries[shard.Index] is { } known)
            {
                return known;
            }
            var primaries = _primaries.ToArray();
            Array.Resize(ref primaries, Math.Max(primaries.Length, shard.Index + 1));
            var primary = primaries[shard.Index] =
                new RedisPrimary(() => shard.Connection, () => shard.Options, owner: PrimaryOf, index: shard.Index)
                {
                    Clock = Cluster.Clock,
                };
            Volatile.Write(ref _primaries, primaries);
            return primary;
        }
    }

    private RedisConnectionException Nowhere() => new(ConnectionFailureType.UnableToConnect, CommandFlags.None,
        Cluster.Refusal is { } refusal ? $"No shard of the cluster is known: {refusal}"
        : Cluster.TopologyReady.IsCompleted ? "No shard of the cluster serves the slot."
        : $"No shard of the cluster is known: no node has replied since this process started. {Cluster.UnavailableReason}");
}
