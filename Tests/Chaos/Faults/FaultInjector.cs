using AspireRedis.Chaos.Shop;
using AspireRedis.Topology;

namespace AspireRedis.Chaos.Faults;

/// <summary>Injects and undoes faults. This base class contains the faults that every topology supports.</summary>
/// <param name="shop">The shop under test.</param>
internal abstract class FaultInjector(ShopUnderTest shop)
{
    protected ShopUnderTest Shop => shop;

    /// <param name="shop">The shop under test.</param>
    /// <param name="untilOrdersAreTaken">
    /// Waits until each instance has accepted an order after the given time. Throws an exception after a time limit.
    /// </param>
    public static FaultInjector Of(ShopUnderTest shop, Func<DateTimeOffset, CancellationToken, Task> untilOrdersAreTaken)
        => shop.IsCluster ? new ClusterFaultInjector(shop) : new SentinelFaultInjector(shop, untilOrdersAreTaken);

    /// <summary>Injects one fault, waits for its duration, and then undoes it.</summary>
    /// <param name="fault">The fault.</param>
    /// <param name="onTarget">Called with the target's name as soon as the target is selected.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. A fault is also undone on cancellation.</param>
    /// <exception cref="TimeoutException">The shop stopped accepting orders, although it must tolerate this fault.</exception>
    public async Task InjectAsync(Fault fault, Action<string> onTarget, CancellationToken cancellationToken)
    {
        var actions = new FaultActions(shop, fault, onTarget, cancellationToken);
        var (primary, replicas) = await ChooseAsync(fault, cancellationToken);
        var service = actions.Pick(shop.Services);
        var failovers = new FailoverFaults(shop, actions, UntilReplacedAsync);
        switch (fault.Kind)
        {
            case FaultKind.KillPrimary:
                await actions.KillAsync([primary]);
                break;
            case FaultKind.SplitNetwork:
                await failovers.SplitNetworkAsync(primary, Replica(), await ChooseBystanderAsync(fault, cancellationToken));
                break;
            case FaultKind.SplitThenKillPrimary:
                await failovers.SplitThenKillPrimaryAsync(primary, Replica(), await ChooseBystanderAsync(fault, cancellationToken));
                break;
            case FaultKind.RestartPrimaryAtOnce:
                await failovers.RestartAtOnceAsync(primary);
                break;
            case FaultKind.RebootPrimary:
                await failovers.RebootPrimaryAsync(primary);
                break;
            case FaultKind.RebootPrimaryAtOnce:
                await failovers.CutPowerAsync(primary);
                break;
            case FaultKind.RebootReplica:
                await failovers.CutPowerAsync(Replica());
                await actions.LastAsync();
                break;
            case FaultKind.FailOverTwice or FaultKind.FailOverTwiceAndReturn:
                await failovers.FailOverTwiceAsync(primary, firstReturns: fault.Kind == FaultKind.FailOverTwiceAndReturn);
                break;
            case FaultKind.KillReplica:
                await actions.KillAsync([Replica()]);
                break;
            case FaultKind.RestartAllNodes:
                await actions.KillAsync(shop.Servers.Nodes);
                break;
            case FaultKind.FreezePrimary:
                await actions.FreezeAsync([primary]);
                break;
            case FaultKind.FreezeReplica:
                await actions.FreezeAsync([Replica()]);
                break;
            case FaultKind.FreezeReplicas:
                await actions.FreezeAsync(replicas);
                break;
            case FaultKind.FillPrimaryDisk:
                await actions.FillDiskAsync(primary);
                break;
            case FaultKind.FillReplicaDisk:
                await actions.FillDiskAsync(Replica());
                break;
            case FaultKind.CutReplica:
                var cut = Replica().Name;
                await actions.CutAsync([cut], shop.AllNames.Where(n => n != cut), cut);
                break;
            case FaultKind.CutServiceFromPrimary:
                await actions.CutAsync([service.Name], [primary.Name], $"{service.Name} from {primary.Name}");
                break;
            case FaultKind.CutServiceFromService:
                var orders = actions.Pick(shop.Orders);
                var inventory = shop.Inventory[fault.Target / shop.Orders.Count % shop.Inventory.Count];
                await actions.CutAsync([orders.Name], [inventory.Name], $"{orders.Name} from {inventory.Name}");
                break;
            case FaultKind.KillService:
                onTarget(service.Name);
                service.Kill();
                await actions.LastAsync();
                break;
            case FaultKind.RollServices:
                foreach (var instance in shop.Services)
                {
                    onTarget(instance.Name);
                    await instance.StopAsync(cancellationToken);
                    await shop.WaitUntilWholeAsync(cancellationToken);
                }
                break;
            case FaultKind.FreezeService:
                await actions.FreezeAsync(service);
                break;
            default:
                await InjectOwnAsync(fault, primary, replicas, actions);
                break;
        }
        await shop.StartMissingAsync(cancellationToken);

        // Evaluated only when needed, because picking a replica would fail on a single server.
        RedisNode Replica() => actions.Pick(replicas);
    }

    /// <summary>Returns one of the current primaries, with its replicas. In a cluster, the fault selects the shard.</summary>
    protected abstract Task<(RedisNode Primary, IReadOnlyList<RedisNode> Replicas)> ChooseAsync(
        Fault fault, CancellationToken cancellationToken);

    /// <summary>Returns a node for the smaller side of a split: a Sentinel, or a replica of another shard.</summary>
    protected abstract Task<RedisNode> ChooseBystanderAsync(Fault fault, CancellationToken cancellationToken);

    /// <summary>Waits until another server has replaced a primary, and returns that server.</summary>
    /// <exception cref="TimeoutException">The time limit elapsed.</exception>
    protected abstract Task<RedisNode> UntilReplacedAsync(RedisNode primary, CancellationToken cancellationToken);

    /// <summary>Injects a fault that only this topology supports.</summary>
    protected abstract Task InjectOwnAsync(Fault fault, RedisNode primary, IReadOnlyList<RedisNode> replicas, FaultActions actions);
}
