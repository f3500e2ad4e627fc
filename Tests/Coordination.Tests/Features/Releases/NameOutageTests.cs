using AspireRedis.Coordination.Connection;
using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

/// <summary>Tests the claims of names while servers fail.</summary>
public sealed class NameOutageTests : SeatHosts
{
    private static readonly RedisTopologyOptions s_oneServer = new() { Replicas = 0, Sentinels = 0 };

    [Fact]
    public async Task Service_whose_first_write_has_met_an_outage_is_refused_afterwards()
    {
        await using var servers = await OwnServers.StartAsync(s_oneServer);
        ConnectionString = servers.ConnectionString;
        var cinema = await StartCinemaAsync();
        var airline = await StartAirlineAsync();
        await WriteAsync(cinema, 3, new CinemaSeat());
        servers.Server.Kill();
        await Assert.ThrowsAsync<RedisUnavailableException>(() => WriteAsync(airline, 3, new AirlineMeal()));

        await servers.Server.StartAsync();
        await Eventually.HoldsAsync(() => WriteAsync(airline, 3, new AirlineMeal()), "the outage has ended");

        await AssertCinemaOwnsSeatsAsync(cinema, airline);
        await Task.WhenAll(cinema.StopAsync(), airline.StopAsync());
    }

    [Fact]
    public async Task Owner_keeps_its_name_after_a_restore_has_lost_its_first_write()
    {
        Settings["Redis:Health:RequireAppendOnlyFile"] = "false";
        await using var servers = await OwnServers.StartAsync(s_oneServer with { Persistence = RedisPersistence.Rdb });
        ConnectionString = servers.ConnectionString;
        var cinema = await StartCinemaAsync();
        await servers.Server.ExecuteAsync(default, "SAVE");
        await WriteAsync(cinema, 3, new CinemaSeat());
        servers.Server.Kill();
        await servers.Server.StartAsync();
        Assert.Null(await cinema.Store().GetAsync<CinemaSeat>(IdIn(3)));

        await Eventually.HoldsAsync(() => WriteAsync(cinema, 3, new CinemaSeat()), "the outage has ended");

        await AssertOwnerSurvivesRestartAsync(cinema);
    }

    [Fact]
    public async Task Owner_keeps_its_name_after_a_failover_has_lost_its_first_claim()
    {
        await using var redis = await LocalRedis.StartAsync(RedisTopology.Create(new RedisTopologyOptions()));
        ConnectionString = redis.ConnectionString;
        Settings["Redis:Durability"] = nameof(Durability.Memory);
        var cinema = await StartCinemaAsync();
        var primary = await redis.CurrentPrimaryAsync();
        var replicas = redis.Topology.Servers.Where(node => node != primary).Select(node => redis[node]).ToList();
        replicas.ForEach(replica => replica.Freeze());
        await redis[primary].ExecuteAsync(default, "CLIENT", "KILL", "TYPE", "replica");
        await WriteAsync(cinema, 3, new CinemaSeat());
        redis[primary].Kill();
        replicas.ForEach(replica => replica.Thaw());
        await redis.WaitForPrimaryOtherThanAsync(primary);
        await Eventually.HoldsAsync(
            async () => Assert.Null(await cinema.Store().GetAsync<CinemaSeat>(IdIn(3))), "the new primary lacks the seat");

        await Eventually.HoldsAsync(() => WriteAsync(cinema, 3, new CinemaSeat()), "the new primary accepts writes");

        await AssertOwnerSurvivesRestartAsync(cinema);
    }

    [Fact]
    public async Task Other_shards_commit_and_keep_their_owners_while_the_first_partition_is_down()
    {
        await using var cluster = await LocalCluster.StartAsync(
            RedisClusterTopology.Create(ClusterFixture.QuickOptions with { ReplicasPerPrimary = 0 }));
        ConnectionString = cluster.ConnectionString;
        var cinema = await StartCinemaAsync();
        var airline = await StartAirlineAsync();
        var deployment = airline.Services.GetRequiredService<RedisDeployment>();
        var first = Rows.TagOf(0);
        var elsewhere = Enumerable.Range(0, Rows.Count)
            .Where(number => deployment.PrimaryOf(Rows.TagOf(number)) != deployment.PrimaryOf(first))
            .ToList();
        await WriteAsync(cinema, elsewhere[0], new CinemaSeat());

        // The airline must know the partitions of the seats, whose key may be in the shard that fails.
        await airline.Store().GetAsync<AirlineSeat>(IdIn(0));
        var shard = cluster[await cluster.PrimaryOfAsync(KeySlot.Of(first))];
        shard.Kill();
        var storage = airline.Services.Deployment().Store.Storage;
        await Eventually.TrueAsync(() => storage.IsDisconnected(first), "the airline has lost its connection");

        await WriteAsync(cinema, elsewhere[1], new CinemaSeat());
        await WriteAsync(airline, elsewhere[2], new AirlineSeat());
        await AssertRefusedAsync(WriteAsync(airline, elsewhere[0], new AirlineSeat()));
        await AssertRefusedAsync(WriteAsync(airline, elsewhere[1], new AirlineSeat()));

        await shard.StartAsync();
        await Eventually.HoldsAsync(() => WriteAsync(cinema, 0, new CinemaSeat()), "the shard is back");
        await AssertCinemaOwnsSeatsAsync(cinema, airline);
        await Task.WhenAll(cinema.StopAsync(), airline.StopAsync());
    }

    private async Task AssertOwnerSurvivesRestartAsync(IHost cinema)
    {
        await cinema.StopAsync();
        var airline = await StartAirlineAsync();
        var restarted = await StartCinemaAsync();
        await AssertCinemaOwnsSeatsAsync(restarted, airline);
        await Task.WhenAll(restarted.StopAsync(), airline.StopAsync());
    }
}
