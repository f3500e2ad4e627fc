using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Features.Releases;

public sealed class ClusterTimerOwnerTests(ClusterFixture servers) : TimerOwnerCases, IClassFixture<ClusterFixture>
{
    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }

    [Fact]
    public async Task Timer_is_scheduled_while_the_shard_with_the_list_of_owners_is_down()
    {
        await using var cluster = await LocalCluster.StartAsync(
            RedisClusterTopology.Create(ClusterFixture.QuickOptions with { ReplicasPerPrimary = 0 }));
        ConnectionString = cluster.ConnectionString;
        var partitions = new Partitions("accounts", 16);
        var host = await DeployAsync(1, redis => redis.Partition(partitions).Event<Credited>(credited => credited.AccountId));
        await PublishAsync(host, 1);
        var deployment = host.Services.GetRequiredService<RedisDeployment>();
        var id = Enumerable.Range(0, 100).Select(number => $"{number}").First(
            key => deployment.PrimaryOf(partitions.TagOf(partitions.NumberOf(key))) != deployment.PrimaryOf(partitions.TagOf(0)));
        cluster[await cluster.PrimaryOfAsync(KeySlot.Of(partitions.TagOf(0)))].Kill();

        await host.Store().WriteAsync(tx => tx.Schedule(new Credited(id), TimeSpan.FromDays(1), key: id));

        var schedule = StreamKeys.ScheduleOf($"{Stream}:{partitions.TagOf(partitions.NumberOf(id))}")[0];
        Assert.Equal(1, await RoutedDatabase.Of(deployment).SortedSetLengthAsync(schedule));
        await host.StopAsync();
    }
}
