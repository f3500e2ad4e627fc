using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Topology;
using StackExchange.Redis;

namespace AspireRedis.LocalServers;

/// <summary>Moves chosen slots of a cluster, which <c>redis-cli</c> cannot do. Safe for concurrent use.</summary>
internal sealed class SlotMover(RedisClusterTopology topology, RedisClusterControl control)
{
    // A node does not respond while it sends a batch of keys, so the batches must be small.
    private const int KeysPerBatch = 100;
    private const int MaxMigrateAttempts = 10;
    private const int MaxEpochChecks = 600;

    // MIGRATE blocks the node. With a longer timeout, the other nodes would consider this node failed.
    private const int MigrateIdleMilliseconds = 500;

    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan s_migrateTimeout = TimeSpan.FromSeconds(60);

    private readonly SemaphoreSlim _moveLock = new(1);

    /// <summary>
    /// Moves a slot and its keys to another primary, with the same steps as <c>redis-cli --cluster reshard</c>. To complete an interrupted
    /// move, call the method again with the same arguments.
    /// </summary>
    /// <param name="slot">The slot.</param>
    /// <param name="from">The slot's current primary.</param>
    /// <param name="to">The slot's new primary.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="IOException">A node does not respond.</exception>
    /// <exception cref="TimeoutException">The two primaries do not reach each other. The move is unfinished.</exception>
    public async Task MoveSlotAsync(int slot, RedisNode from, RedisNode to, CancellationToken cancellationToken)
    {
        await using var source = control.LinkTo(from, s_migrateTimeout);
        await using var target = control.LinkTo(to);
        var targetId = await BeginMoveAsync(slot, source, target, cancellationToken);

        var hasKeys = true;
        while (hasKeys)
        {
            hasKeys = await TryMoveKeysAsync(slot, source, to, KeysPerBatch, cancellationToken);
        }

        // When the target takes over the slot, it also gets a new configuration epoch. If this epoch were not higher than the source's, the
        // source would reclaim the slot. So only one slot is assigned at a time, and only when the target knows the source's epoch.
        await _moveLock.WaitAsync(cancellationToken);
        try
        {
            await WaitForEpochAsync(source, target, cancellationToken);
            await target.ExecuteAsync(cancellationToken, "CLUSTER", "SETSLOT", slot, "NODE", targetId);
            await source.ExecuteAsync(cancellationToken, "CLUSTER", "SETSLOT", slot, "NODE", targetId);
        }
        finally
        {
            _moveLock.Release();
        }
    }

    /// <summary>The first step of a move: marks the slot as moving on both nodes. Returns the id of the target.</summary>
    public static async Task<object> BeginMoveAsync(
        int slot,
        NodeLink source,
        NodeLink target,
        CancellationToken cancellationToken)
    {
        var sourceId = (await source.ExecuteAsync(cancellationToken, "CLUSTER", "MYID"))!;
        var targetId = (await target.ExecuteAsync(cancellationToken, "CLUSTER", "MYID"))!;
        await target.ExecuteAsync(cancellationToken, "CLUSTER", "SETSLOT", slot, "IMPORTING", sourceId);
        await source.ExecuteAsync(cancellationToken, "CLUSTER", "SETSLOT", slot, "MIGRATING", targetId);
        return targetId;
    }

    /// <summary>The second step of a move: moves one batch of keys. Returns false if the source has none left.</summary>
    public async Task<bool> TryMoveKeysAsync(
        int slot,
        NodeLink source,
        RedisNode to,
        int maxCount,
        CancellationToken cancellationToken)
    {
        var reply = await source.ExecuteAsync(cancellationToken, "CLUSTER", "GETKEYSINSLOT", slot, maxCount);
        if (reply is not object[] { Length: > 0 } keys)
        {
            return false;
        }

        await MigrateAsync(source, to, keys, cancellationToken);
        return true;
    }

    /// <summary>
    /// Runs one MIGRATE command at a time. A node is blocked while it sends keys, so two nodes that send keys to each other would both time
    /// out. Another process can still cause such a timeout, so the command is retried. REPLACE makes the retry safe.
    /// </summary>
    private async Task MigrateAsync(NodeLink source, RedisNode to, object[] keys, CancellationToken cancellationToken)
    {
        string[] login = topology.Options.Password is { } password ? ["AUTH", password] : [];
        object[] command =
            ["MIGRATE", to.Host, to.Port, "", "0", MigrateIdleMilliseconds, "REPLACE", .. login, "KEYS", .. keys];
        for (var attempt = 1; ; attempt++)
        {
            await _moveLock.WaitAsync(cancellationToken);
            try
            {
                await source.ExecuteAsync(cancellationToken, command);
                return;
            }
            catch (RedisServerException e) when (e.HasCode("IOERR") && attempt < MaxMigrateAttempts)
            {
                // The next attempt follows after a random delay.
            }
            finally
            {
                _moveLock.Release();
            }

            await Task.Delay(s_pollInterval * (1 + Random.Shared.NextDouble()), cancellationToken);
        }
    }

    private static async Task WaitForEpochAsync(NodeLink source, NodeLink target, CancellationToken cancellationToken)
    {
        for (var check = 0; check < MaxEpochChecks; check++)
        {
            var knownToTarget = await ReadEpochAsync(target, "cluster_current_epoch", cancellationToken);
            if (knownToTarget >= await ReadEpochAsync(source, "cluster_my_epoch", cancellationToken))
            {
                return;
            }

            await Task.Delay(s_pollInterval, cancellationToken);
        }

        throw new TimeoutException(
            "The slot's new primary has not learned the epoch of the old one. Check that they reach each other, and repeat the move.");
    }

    private static async Task<long> ReadEpochAsync(NodeLink node, string field, CancellationToken cancellationToken)
    {
        var info = await node.ExecuteAsync(cancellationToken, "CLUSTER", "INFO");
        return NodeFields.OfInfo((string)info!).Number(field);
    }
}
