using System.Collections.Concurrent;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Provides a <see cref="RedisPrimary"/> for each shard of a cluster. Safe for concurrent use.</summary>
internal sealed class ClusterPrimaries
{
    private readonly RedisPrimary _unknownShard;
    private readonly ConcurrentDictionary<ClusterShard, RedisPrimary> _primaries = new();

    /// <param name="cluster">The follower that tracks the shards.</param>
    /// <param name="options">The connection options that apply while no shard is known.</param>
    public ClusterPrimaries(ClusterFollower cluster, ConfigurationOptions options)
    {
        Cluster = cluster;
        _unknownShard = new RedisPrimary(() => throw NoShard(), () => options, owner: PrimaryOf, index: -1)
        {
            Clock = cluster.Clock,
        };
    }

    public ClusterFollower Cluster { get; }

    /// <summary>Gets the primaries of all shards that serve slots.</summary>
    public IReadOnlyList<RedisPrimary> All => [.. Cluster.Shards.Select(PrimaryOf)];

    /// <summary>
    /// Gets the primary of an arbitrary shard. While no shard is known, its commands fail and are retried.
    /// </summary>
    public RedisPrimary Any => Cluster.Shards is [var first, ..] ? PrimaryOf(first) : _unknownShard;

    /// <summary>
    /// Returns the primary that serves a key. While the shard is unknown, commands on the returned primary fail and are
    /// retried.
    /// </summary>
    public RedisPrimary PrimaryOf(RedisKey key) => PrimaryOfSlot(KeySlot.Of(key));

    /// <summary>Returns the primary that serves all keys of a script.</summary>
    /// <exception cref="ArgumentException">
    /// The keys are in different slots, so no node would accept the script.
    /// </exception>
    public RedisPrimary PrimaryOf(RedisKey[] keys)
    {
        var slot = KeySlot.Of(keys[0]);
        for (var i = 1; i < keys.Length; i++)
        {
            if (KeySlot.Of(keys[i]) != slot)
            {
                throw new ArgumentException(
                    $"'{keys[0]}' and '{keys[i]}' are in different slots of the cluster. All keys of a script must "
                    + "have the same hash tag, for example 'stock:{5}' and 'orders:{5}'.",
                    nameof(keys));
            }
        }

        return PrimaryOfSlot(slot);
    }

    private RedisPrimary PrimaryOfSlot(int slot)
    {
        var shard = Cluster.ShardOf(slot);
        return shard is null ? _unknownShard : PrimaryOf(shard);
    }

    private RedisPrimary PrimaryOf(ClusterShard shard) => _primaries.GetOrAdd(shard, CreatePrimary);

    private RedisPrimary CreatePrimary(ClusterShard shard)
        => new(() => shard.Connection, () => shard.Options, owner: PrimaryOf, index: shard.Index) { Clock = Cluster.Clock };

    private RedisConnectionException NoShard()
        => new(ConnectionFailureType.UnableToConnect, CommandFlags.None, ExplainMissingShard());

    private string ExplainMissingShard()
    {
        if (Cluster.Refusal is { } refusal)
        {
            return $"No shard of the cluster is known: {refusal}";
        }

        if (Cluster.TopologyReady.IsCompleted)
        {
            return "No shard of the cluster serves the slot.";
        }

        return "No shard of the cluster is known: no node has replied since this process started. "
            + Cluster.UnavailableReason;
    }
}
