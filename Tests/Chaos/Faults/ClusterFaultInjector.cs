using AspireRedis.Chaos.Shop;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Chaos.Faults;

/// <summary>Injects faults into a Redis Cluster. Each fault affects one shard.</summary>
internal sealed class ClusterFaultInjector(ShopUnderTest shop) : FaultInjector(shop)
{
    private const int SlotsToMove = 60;

    // One slot of each chosen shard. It is noted before the fault, because the primary may not answer afterwards.
    private readonly Dictionary<string, int> _slots = [];

    private LocalCluster Cluster => Shop.Cluster;

    protected override async Task<(RedisNode Primary, IReadOnlyList<RedisNode> Replicas)> ChooseAsync(
        Fault fault, CancellationToken cancellationToken)
    {
        var shards = Cluster.Topology.Nodes.GroupBy(RedisClusterTopology.ShardOf).ToArray();
        var nodes = shards[fault.Target % shards.Length];
        var reports = await Cluster.Control.ReportAsync(cancellationToken);
        var primary = RedisClusterControl.PrimaryOf(nodes.Key, reports)
            ?? throw new InvalidOperationException("The shard's primary does not respond.");
        _slots[nodes.Key] = reports[primary]!.Cluster!.Self.Slots[0].First;
        return (primary, [.. nodes.Where(n => n != primary)]);
    }

    protected override async Task<RedisNode> ChooseBystanderAsync(Fault fault, CancellationToken cancellationToken)
    {
        var (_, replicas) = await ChooseAsync(fault with { Target = fault.Target + 1 }, cancellationToken);
        return replicas[0];
    }

    protected override Task<RedisNode> UntilReplacedAsync(RedisNode primary, CancellationToken cancellationToken)
        => Cluster.WaitForPrimaryOtherThanAsync(_slots[RedisClusterTopology.ShardOf(primary)], primary, cancellationToken);

    protected override async Task InjectOwnAsync(Fault fault, RedisNode primary, IReadOnlyList<RedisNode> replicas, FaultActions actions)
    {
        var others = Cluster.Topology.Nodes.Where(n => n != primary).ToArray();
        switch (fault.Kind)
        {
            case FaultKind.IsolatePrimary:
                await actions.CutAsync([primary.Name], others.Select(n => n.Name), primary.Name);
                break;
            case FaultKind.CutPrimaryFromMajority:
                await actions.CutAsync([primary.Name], others.Except(replicas).Select(n => n.Name), primary.Name);
                break;
            case FaultKind.LoseShard:
                await actions.KillAsync([primary, .. replicas]);
                break;
            case FaultKind.EmptyNode:
                var isPrimary = fault.Target / 3 % 2 == 0;
                await EmptyAsync(isPrimary ? primary : actions.Pick(replicas), isPrimary, actions);
                break;
            case FaultKind.MoveSlots:
                await MoveAsync(primary, await NextAsync(fault, actions), actions);
                break;
            case FaultKind.CutShortMove:
                await CutShortAsync(primary, await NextAsync(fault, actions), actions);
                break;
            case FaultKind.SwitchOver:
                actions.Target(primary.Name);
                var options = ConfigurationOptions.Parse(Cluster.Topology.PlainConnectionString);
                await new PlannedSwitchover(options, NullLogger<PlannedSwitchover>.Instance).RunForShardAsync(
                    await KeyOfAsync(primary, actions.CancellationToken), cancellationToken: actions.CancellationToken);
                break;
            default:
                throw new ArgumentOutOfRangeException(nameof(fault), fault.Kind, null);
        }
    }

    private async Task<RedisNode> NextAsync(Fault fault, FaultActions actions)
        => (await ChooseAsync(fault with { Target = fault.Target + 1 }, actions.CancellationToken)).Primary;

    /// <summary>Restarts a node without its data and cluster configuration, as if it ran on a new machine.</summary>
    /// <remarks>
    /// If the node was a primary, first waits until its replica is promoted. Otherwise, an empty node with a new ID would appear at the old
    /// address too early. Redis 7.0.15 would then never mark the old node as failed, and the shard would stay down.
    /// </remarks>
    private async Task EmptyAsync(RedisNode node, bool isPrimary, FaultActions actions)
    {
        actions.Target(node.Name);
        var control = Cluster.Control;
        var id = (string)(await control.ExecuteAsync(node, actions.CancellationToken, "CLUSTER", "MYID"))!;
        Cluster[node].Kill();
        RedisNode? primary = null;
        if (isPrimary)
        {
            await OtherPrimaryAsync();
        }
        foreach (var entry in new DirectoryInfo(Cluster[node].Directory).EnumerateFileSystemInfos())
        {
            if (entry is DirectoryInfo folder)
            {
                folder.Delete(recursive: true);
            }
            else if (entry.Name is not ("redis.conf" or "redis.log"))
            {
                entry.Delete();
            }
        }
        await Cluster[node].StartAsync(cancellationToken: actions.CancellationToken);
        await actions.LastAsync();
        // Follows the steps that an operator would take: all nodes forget the old ID, and the empty node becomes a replica of its shard's
        // new primary.
        var others = Cluster.Topology.Nodes.Where(n => n != node).ToArray();
        await OtherPrimaryAsync();
        var primaryId = (string)(await control.ExecuteAsync(primary!, actions.CancellationToken, "CLUSTER", "MYID"))!;
        await Task.WhenAll(others.Select(async other =>
        {
            try
            {
                await control.ExecuteAsync(other, actions.CancellationToken, "CLUSTER", "FORGET", id);
            }
            catch (RedisServerException)
            {
                // The node has already forgotten the old ID.
            }
        }));
        await control.ExecuteAsync(others[0], actions.CancellationToken, "CLUSTER", "MEET", node.Host,
            $"{node.Port}", $"{Cluster.Topology.BusPortOf(node)}");
        await Poll.UntilAsync(
            async token => (await control.DescribeAsync(node, token)).Nodes.Any(n => n.Id == primaryId && n.IsConnected)
                && await control.ExecuteAsync(node, token, "CLUSTER", "REPLICATE", primaryId) is "OK" ? null : "not yet",
            ShopUnderTest.RecoveryBound, $"{node.Name} follows {primary!.Name}", actions.CancellationToken);

        Task OtherPrimaryAsync() => Poll.UntilAsync(
            async token => (primary = await FindOtherPrimaryAsync(node, token)) is null ? "not yet" : null,
            ShopUnderTest.RecoveryBound, $"{node.Name}'s shard has another primary", actions.CancellationToken);
    }

    /// <summary>Returns the primary of the node's shard if it is another node; otherwise, null.</summary>
    private async Task<RedisNode?> FindOtherPrimaryAsync(RedisNode node, CancellationToken cancellationToken)
    {
        var reports = await Cluster.Control.ReportAsync(cancellationToken);
        return Cluster.Topology.Nodes.FirstOrDefault(n => n != node && RedisClusterTopology.ShardOf(n) == RedisClusterTopology.ShardOf(node)
            && reports[n] is { IsPrimary: true, Slots.Count: > 0 });
    }

    /// <summary>Moves slots one at a time, starting with the slots that contain the shop's keys.</summary>
    private async Task MoveAsync(RedisNode from, RedisNode to, FaultActions actions)
    {
        var slots = await SlotsAsync(from, actions.CancellationToken);
        actions.Target($"{slots.Length} slots from {from.Name} to {to.Name}");
        foreach (var slot in slots)
        {
            await Cluster.MoveSlotAsync(slot, from, to, actions.CancellationToken);
        }
    }

    /// <summary>
    /// Interrupts a slot migration after the first key, so that both nodes have keys in the slot. Completes the migration later.
    /// </summary>
    private async Task CutShortAsync(RedisNode from, RedisNode to, FaultActions actions)
    {
        var slot = -1;
        foreach (var candidate in await SlotsAsync(from, actions.CancellationToken))
        {
            if (await Cluster.Control.ExecuteAsync(from, actions.CancellationToken, "CLUSTER", "COUNTKEYSINSLOT", $"{candidate}") is long and > 1)
            {
                slot = candidate;
                break;
            }
        }
        if (slot < 0)
        {
            // Earlier faults have moved all keys to other shards.
            actions.Target($"nothing, because {from.Name} has no slot with keys");
            return;
        }
        actions.Target($"slot {slot} from {from.Name} to {to.Name}");
        await Cluster.MoveSlotPartlyAsync(slot, from, to, actions.CancellationToken);
        await actions.LastAsync();
        await Cluster.MoveSlotAsync(slot, from, to, actions.CancellationToken);
    }

    private async Task<int[]> SlotsAsync(RedisNode primary, CancellationToken cancellationToken)
    {
        var served = (await Cluster.Control.DescribeAsync(primary, cancellationToken)).Self;
        var tags = Enumerable.Range(0, Shop.Partitions.Orders.Count)
            .SelectMany(i => new[] { Shop.Partitions.Orders.TagOf(i), Shop.Partitions.Products.TagOf(i) });
        return [.. tags.Select(tag => KeySlot.Of(tag)).Where(served.Serves)
            .Concat(served.Slots.SelectMany(r => Enumerable.Range(r.First, r.Last - r.First + 1))).Distinct().Take(SlotsToMove)];
    }

    private async Task<RedisKey> KeyOfAsync(RedisNode primary, CancellationToken cancellationToken)
    {
        var served = (await Cluster.Control.DescribeAsync(primary, cancellationToken)).Self;
        return KeySlot.AnyKey(served.Serves);
    }
}
