using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Connection.Cluster;

public sealed class ShardWithoutReplicaTests(ClusterFixture redis) : IClassFixture<ClusterFixture>
{
    [Fact]
    public async Task Write_that_lacks_a_replica_names_its_shard_and_the_remedies()
    {
        await using var host = await TestHost.StartAsync(redis.ConnectionString, app =>
            app.Services.Configure<DurableWriterOptions>(options => options.AcknowledgeTimeout = TimeSpan.FromSeconds(1)));
        await Eventually.HoldsAsync(() => host.Store.WriteAsync(tx => tx.Set("ann", new Account(1))), "the replica has a write");
        var slot = KeySlot.Of(HashTag.Default);
        var primary = await redis.Cluster.PrimaryOfAsync(slot);
        Assert.Single(await redis.ReplicasOfAsync(slot)).Kill();

        var failure = await Assert.ThrowsAsync<NotDurableException>(() => host.Store.WriteAsync(tx => tx.Set("ann", new Account(2))));

        Assert.Matches($@"Shard \d .*:{primary.Port} and the slots \d+-\d+.* Add or repair a replica.* Redis:Durability", failure.Message);
    }
}
