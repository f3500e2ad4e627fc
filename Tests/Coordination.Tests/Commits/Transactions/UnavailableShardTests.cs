using System.Reflection;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Commits.Transactions;

public sealed class UnavailableShardTests(ClusterFixture redis) : IClassFixture<ClusterFixture>
{
    [Fact]
    public async Task Transaction_commits_while_the_shard_with_the_partitions_of_its_type_is_down()
    {
        var partitions = new Partitions("accounts", 16);
        await using var host = await TestHost.StartAsync(redis.ConnectionString, app => app.Named("account", partitions));
        var slot = KeySlot.Of("account:partitions");
        var lost = await redis.Cluster.PrimaryOfAsync(slot);
        var id = "a";
        while (await redis.Cluster.PrimaryOfAsync(KeySlot.Of(partitions.TagOf(id))) == lost)
        {
            id += "a";
        }

        await host.Store.TransactAsync(tx => tx.CreditAsync(id));
        foreach (var server in (await redis.ReplicasOfAsync(slot)).Append(redis.Cluster[lost]))
        {
            server.Kill();
        }

        // Stands for the minute after which an instance compares the partitions again.
        var layout = ((RedisStore)host.Store).Records.Of<Account>().Layout;
        typeof(PartitionLayout).GetField("_nextCheck", BindingFlags.Instance | BindingFlags.NonPublic)!.SetValue(layout, 0L);

        Assert.Equal(2, await host.Store.TransactAsync(tx => tx.CreditAsync(id)));
    }
}
