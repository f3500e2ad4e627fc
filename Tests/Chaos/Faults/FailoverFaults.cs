using AspireRedis.Chaos.Shop;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Chaos.Faults;

/// <summary>Injects the faults in which a failover or a restart could discard acknowledged writes.</summary>
/// <remarks>
/// During each failover, the Sentinels or the cluster can reach a server that has all acknowledged writes, as
/// docs/reference/guarantees.md assumes.
/// </remarks>
/// <param name="shop">The shop under test.</param>
/// <param name="actions">The actions of the fault.</param>
/// <param name="untilReplaced">Waits until another server has replaced a primary, and returns that server.</param>
internal sealed class FailoverFaults(
    ShopUnderTest shop,
    FaultActions actions,
    Func<RedisNode, CancellationToken, Task<RedisNode>> untilReplaced)
{
    private static readonly TimeSpan s_unsyncedPeriod = TimeSpan.FromSeconds(2);

    private CancellationToken CancellationToken => actions.CancellationToken;

    /// <inheritdoc cref="FaultKind.SplitNetwork"/>
    public async Task SplitNetworkAsync(RedisNode primary, RedisNode replica, RedisNode bystander)
    {
        using var split = Split([primary, replica, bystander]);
        await untilReplaced(primary, CancellationToken);
        await StartServicesAsync();
        await actions.LastAsync();

        // In a longer split, the primary would drop the replicas that it cannot reach. The one on its side reconnects.
        await DisconnectAsync(primary, "replica");
        await actions.LastAsync();
    }

    /// <inheritdoc cref="FaultKind.SplitThenKillPrimary"/>
    public async Task SplitThenKillPrimaryAsync(RedisNode primary, RedisNode replica, RedisNode bystander)
    {
        var unsynced = await UnsyncedWrites.BeginAsync(shop.Servers[primary], CancellationToken);
        using (Split([replica, bystander]))
        {
            // Otherwise, the replica would receive the delayed writes when the network heals.
            await DisconnectAsync(replica, "master");
            await StartServicesAsync();
            await actions.LastAsync();
            shop.Servers[primary].Kill();
            shop.RemovedBytes += unsynced.LoseWithMachine();
        }

        await untilReplaced(primary, CancellationToken);
    }

    /// <inheritdoc cref="FaultKind.RestartPrimaryAtOnce"/>
    public async Task RestartAtOnceAsync(RedisNode primary)
    {
        actions.Target(primary.Name);
        var server = shop.Servers[primary];
        var unsynced = await UnsyncedWrites.BeginAsync(server, CancellationToken);
        await actions.LastAsync();
        server.Kill();
        shop.RemovedBytes += unsynced.LoseWithProcess();
        await server.StartAsync(CancellationToken);
    }

    /// <inheritdoc cref="FaultKind.RebootPrimary"/>
    public async Task RebootPrimaryAsync(RedisNode primary)
    {
        await CutPowerAsync(primary);
        var successor = await untilReplaced(primary, CancellationToken);
        await actions.LastAsync();
        await StartAsReplicaAsync(primary, successor);
    }

    /// <summary>Kills a server, and removes its unsynced writes. These include acknowledged values of counters.</summary>
    public async Task CutPowerAsync(RedisNode node)
    {
        actions.Target(node.Name);
        var server = shop.Servers[node];
        var unsynced = await UnsyncedWrites.BeginAsync(server, CancellationToken);
        await Task.Delay(s_unsyncedPeriod, CancellationToken);
        await shop.UntilCountingAsync(CancellationToken);
        server.Kill();
        shop.RemovedBytes += unsynced.LoseWithMachine();
    }

    /// <inheritdoc cref="FaultKind.FailOverTwice"/>
    /// <param name="primary">The primary.</param>
    /// <param name="firstReturns">true to restart the first primary before the second failover, which could then choose it.</param>
    public async Task FailOverTwiceAsync(RedisNode primary, bool firstReturns)
    {
        await CutPowerAsync(primary);
        shop.StartLateCounters();
        var second = await untilReplaced(primary, CancellationToken);
        await actions.LastAsync();
        shop.Servers[second].Kill();
        if (firstReturns)
        {
            await StartAsReplicaAsync(primary, second);
        }

        await untilReplaced(second, CancellationToken);
    }

    /// <summary>Starts a former primary like the AppHost and deploy/compose do. A cluster node finds its role by itself.</summary>
    private async Task StartAsReplicaAsync(RedisNode former, RedisNode primary)
    {
        if (!shop.IsCluster)
        {
            var file = NodeLayout.ConfigurationPath(former, shop.Servers.Directory);
            await File.AppendAllTextAsync(file, $"\nreplicaof {primary.Host} {primary.Port}\n", CancellationToken);
        }

        await shop.Servers[former].StartAsync(CancellationToken);
    }

    /// <summary>Cuts off some nodes, together with one instance of each service and one of each pair of counter clients.</summary>
    private IDisposable Split(RedisNode[] nodes)
    {
        actions.Target(nodes);
        string[] minority =
        [
            .. nodes.Select(node => node.Name),
            actions.Pick(shop.Orders).Name,
            actions.Pick(shop.Inventory).Name,
            actions.Pick(shop.Notifications).Name,
            actions.Pick(shop.SteadyCounters).Name,
            actions.Pick(shop.LateCounters).Name,
        ];
        return shop.Network.Cut(minority, shop.AllNames.Except(minority));
    }

    /// <summary>Closes a server's connections of one type. Retries, because a split can delay new connections on a busy machine.</summary>
    private Task DisconnectAsync(RedisNode node, string type) => Poll.UntilAsync(
        async token =>
        {
            await shop.Servers[node].ExecuteAsync(token, "CLIENT", "KILL", "TYPE", type);
            return null;
        },
        ShopUnderTest.RecoveryBound,
        $"{node.Name} closes its connections of type {type}",
        CancellationToken);

    /// <summary>Starts processes that have never seen the servers of the other side, and waits until they write.</summary>
    private async Task StartServicesAsync()
    {
        // The first instance keeps running, because eng/soak looks for leaks in it.
        var orders = shop.Orders[^1];
        orders.Kill();
        await orders.LaunchAsync();
        shop.StartLateCounters();
        await Task.WhenAll(shop.LateCounters.Select(client => client.UntilEachWasTriedAsync(CancellationToken)));
    }
}
