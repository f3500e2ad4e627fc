using AspireRedis.Chaos.Shop;
using AspireRedis.Harness;
using AspireRedis.Topology;

namespace AspireRedis.Chaos.Faults;

/// <summary>Injects one fault into processes or links, and undoes it when its duration has elapsed.</summary>
/// <param name="shop">The shop under test.</param>
/// <param name="fault">The fault.</param>
/// <param name="onTarget">Called with the target's name as soon as the target is selected.</param>
/// <param name="cancellationToken">The token to monitor for cancellation requests. A fault is also undone on cancellation.</param>
internal sealed class FaultActions(ShopUnderTest shop, Fault fault, Action<string> onTarget, CancellationToken cancellationToken)
{
    public CancellationToken CancellationToken => cancellationToken;

    public void Target(string target) => onTarget(target);

    public void Target(IEnumerable<RedisNode> nodes) => onTarget(string.Join(", ", nodes.Select(n => n.Name)));

    public T Pick<T>(IReadOnlyList<T> from) => from[fault.Target % from.Count];

    public Task LastAsync() => Task.Delay(fault.Duration, cancellationToken);

    public async Task KillAsync(IReadOnlyList<RedisNode> nodes)
    {
        Target(nodes);
        // Kills all nodes in parallel, to make them fail at nearly the same time.
        await Task.WhenAll(nodes.Select(n => Task.Run(shop.Servers[n].Kill, CancellationToken.None)));
        await LastAsync();
    }

    public async Task FreezeAsync(IReadOnlyList<RedisNode> nodes)
    {
        Target(nodes);
        foreach (var node in nodes)
        {
            shop.Servers[node].Freeze();
        }
        await LastAsync(() =>
        {
            foreach (var node in nodes)
            {
                shop.Servers[node].Thaw();
            }
        });
    }

    public async Task FreezeAsync(ServiceInstance service)
    {
        onTarget(service.Name);
        service.Freeze();
        await LastAsync(service.Thaw);
    }

    public async Task FillDiskAsync(RedisNode node)
    {
        onTarget(node.Name);
        var process = shop.Servers[node].ProcessId;
        DiskLimit.Fill(process);
        await LastAsync(() => DiskLimit.Free(process));
    }

    public async Task CutAsync(IEnumerable<string> oneSide, IEnumerable<string> otherSide, string target)
    {
        onTarget(target);
        using (shop.Network.Cut(oneSide, otherSide))
        {
            await LastAsync();
        }
    }

    /// <summary>Waits for the fault's duration and then undoes the fault, even on cancellation.</summary>
    private async Task LastAsync(Action end)
    {
        try
        {
            await LastAsync();
        }
        finally
        {
            end();
        }
    }
}
