using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Locking.Redlock;

public sealed class RedlockInspectorTests
{
    [Fact]
    public async Task Keyed_inspector_calls_a_lease_free_only_if_a_majority_does()
    {
        await using var nodes = await RedlockNodes.StartAsync(3);
        await using var client = await nodes.ConnectAsync();
        await using var services = new ServiceCollection().AddRedlock("locks", Configure).BuildServiceProvider();
        var inspector = services.GetRequiredKeyedService<ILeaseInspector>("locks");

        var released = await client.Leases.AcquireAsync("released");
        await released.DisposeAsync();
        Assert.Equal(new LeaseStatus("released", null, null, null, 0, released.FencingToken), await inspector.DescribeAsync("released"));

        var held = await client.Leases.AcquireAsync("held", new() { Ttl = TimeSpan.FromMinutes(1) });
        await Eventually.TrueAsync(async () => await client.HeldOnAsync("held") == 3, "all nodes have granted the lease");
        var status = await inspector.DescribeAsync("held");
        Assert.Equal((((ILeaseHandle)held).Lease!.Waiter.Owner, held.FencingToken), (status.Holder, status.FencingToken));
        Assert.InRange(status.ExpiresIn!.Value, TimeSpan.FromSeconds(20), TimeSpan.FromSeconds(61));

        // The holder has the first two nodes, and then one of these fails.
        await client.Nodes[2].KeyDeleteAsync("held");
        nodes[0].Kill();
        Assert.Equal(status.Holder, (await inspector.DescribeAsync("held")).Holder);

        nodes[1].Kill();
        await Assert.ThrowsAsync<NoQuorumException>(() => inspector.DescribeAsync("held"));

        void Configure(RedlockOptions options)
        {
            options.MinUptime = TimeSpan.Zero;
            options.AddNodes(string.Join(';', nodes.Redis.Topology.LockNodeConnectionStrings));
        }
    }
}
