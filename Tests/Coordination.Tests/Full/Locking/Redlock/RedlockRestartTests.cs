using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.Locking.Redlock;

/// <summary>Tests nodes that lose their data, including leases, in a restart.</summary>
public sealed class RedlockRestartTests : RedlockRestartTestBase
{
    private static readonly TimeSpan s_maxTtl = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Error_for_recently_restarted_nodes_names_the_reason_and_the_MaxTtl_option()
    {
        await using var nodes = await RedlockNodes.StartAsync(3);
        await using var client = await nodes.ConnectAsync(o => StayOut(o, s_maxTtl));
        var thrown = await Assert.ThrowsAsync<NoQuorumException>(() => client.Leases.AcquireAsync("young"));
        Assert.Equal(3, thrown.Errors.Count);
        Assert.Contains("RedlockOptions.MaxTtl", thrown.Message, StringComparison.Ordinal);
        // One client accepts votes from restarted nodes immediately. This must not affect other clients.
        await using var careless = await nodes.ConnectAsync();
        await (await careless.Leases.AcquireAsync("young")).DisposeAsync();
        await Assert.ThrowsAsync<NoQuorumException>(() => client.Leases.AcquireAsync("young"));
    }

    [Fact]
    public async Task Redlock_node_is_usable_again_after_its_script_cache_is_flushed()
    {
        await using var nodes = await RedlockNodes.StartAsync(3);
        await using var client = await nodes.ConnectAsync();
        await (await client.Leases.AcquireAsync("flushed")).DisposeAsync();
        foreach (var node in client.Nodes)
        {
            await node.ExecuteAsync("SCRIPT", "FLUSH");
        }
        await Eventually.HoldsAsync(async () => await (await client.Leases.AcquireAsync("flushed", s_once)).DisposeAsync(),
            "the lease is acquired");
    }

    [Fact]
    public async Task Two_addresses_of_the_same_server_do_not_count_as_two_nodes()
    {
        await using var nodes = await RedlockNodes.StartAsync(3);
        await using var client = await nodes.ConnectAsync(o =>
        {
            o.Nodes.Clear();
            var node = nodes.Redis.Topology.LockNodeConnectionStrings[0];
            o.Nodes.Add(node);
            o.Nodes.Add(node.Replace("127.0.0.1", "localhost", StringComparison.Ordinal));
        });
        var thrown = await Assert.ThrowsAsync<NoQuorumException>(() => client.Leases.AcquireAsync("same"));
        Assert.Contains("is the same server as", thrown.Message, StringComparison.Ordinal);
        Assert.Contains("RedlockOptions.Nodes", thrown.Message, StringComparison.Ordinal);
    }
}
