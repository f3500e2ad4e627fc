using System.Collections.Concurrent;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Provides a <see cref="RedisPrimary"/> for each shard of a cluster. Safe for concurrent use.</summary>
internal sealed class ClusterTopology : DeploymentTopology
{
    private readonly RedisPrimary _unknownShard;
    private readonly ConcurrentDictionary<ClusterShard, RedisPrimary> _primaries = new();

    // Each health check waits for this task, but only the first ones may be delayed.
    private Task? _firstAttempt;

    public ClusterTopology(ConfigurationOptions options, ILoggerFactory loggers, Admission admission)
    {
        if (!string.IsNullOrEmpty(options.ServiceName) || options.Proxy != Proxy.None || options.DefaultDatabase is not (null or 0))
        {
            throw new ArgumentException(
                "The connection string of a cluster must list some of its nodes. "
                + "It cannot have a serviceName, a proxy, or a database other than 0.",
                nameof(options));
        }

        Cluster = new ClusterFollower(options, loggers.CreateSafeLogger<ClusterFollower>(), TimeProvider.System);
        _unknownShard = new RedisPrimary(
            () => throw RedisFailure.NotConnected(ExplainMissingShard()), () => options, owner: PrimaryOf, index: -1)
        {
            Admission = admission,
        };
    }

    public ClusterFollower Cluster { get; }

    public override bool IsDisconnected => !Cluster.TopologyReady.IsCompleted;

    /// <summary>Gets the primaries of all shards that serve slots.</summary>
    public override IReadOnlyList<RedisPrimary> Primaries => [.. Cluster.Shards.Select(PrimaryOf)];

    /// <summary>
    /// Gets the primary of an arbitrary shard. While no shard is known, its commands fail and are retried.
    /// </summary>
    public override RedisPrimary Any => Cluster.Shards is [var first, ..] ? PrimaryOf(first) : _unknownShard;

    /// <summary>
    /// Returns the primary that serves a key. While the shard is unknown, commands on the returned primary fail and are
    /// retried.
    /// </summary>
    public override RedisPrimary PrimaryOf(RedisKey key) => PrimaryOfSlot(KeySlot.Of(key));

    /// <summary>Returns the primary that serves all keys of a script.</summary>
    /// <exception cref="ArgumentException">
    /// The keys are in different slots, so no node would accept the script.
    /// </exception>
    public override RedisPrimary PrimaryOf(RedisKey[] keys)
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

    public override bool Owns(RedisPrimary primary) => primary == _unknownShard || _primaries.Values.Contains(primary);

    public override Task WaitUntilConnectedAsync() => _firstAttempt ??= WaitForStartAsync(Cluster.TopologyReady, Cluster.Clock);

    public override ValueTask DisposeAsync() => Cluster.DisposeAsync();

    private RedisPrimary PrimaryOfSlot(int slot)
    {
        var shard = Cluster.ShardOf(slot);
        return shard is null ? _unknownShard : PrimaryOf(shard);
    }

    private RedisPrimary PrimaryOf(ClusterShard shard) => _primaries.GetOrAdd(shard, CreatePrimary);

    private RedisPrimary CreatePrimary(ClusterShard shard)
        => new(() => shard.Connection, () => shard.Options, owner: PrimaryOf, index: shard.Index)
        {
            Source = shard,
            Admission = _unknownShard.Admission,
        };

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
