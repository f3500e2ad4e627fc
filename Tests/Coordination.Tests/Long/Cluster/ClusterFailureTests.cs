using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.Topology;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;
using Xunit.Abstractions;

namespace AspireRedis.Coordination.Tests.Long.Cluster;

/// <summary>Kills, suspends and replaces nodes in one shard at a time, while clients write to all shards.</summary>
public sealed class ClusterFailureTests(ClusterFixture redis, ITestOutputHelper output)
    : ClusterFailureTestBase(redis, output), IClassFixture<ClusterFixture>
{
    [Fact]
    public async Task Frozen_primary_gets_no_writes_after_its_replacement_and_no_data_is_lost()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var tags = Tags.OfAll(redis.Cluster);
        await using var durable = new CountingLoad(client, $"frozen:{tags[1]}", writer);
        await using var plain = new CountingLoad(client, $"frozen-plain:{tags[1]}");
        await using var others = new Loads(client, writer, tags[0], tags[2]);
        await Eventually.TrueAsync(() => durable.Succeeded > 50 && others.All(l => l.Succeeded > 50), "all counters accept writes");
        var slot = KeySlot.Of(durable.Key);
        var primary = await redis.Cluster.PrimaryOfAsync(slot);
        others.ForgetLongest();

        redis.Cluster[primary].Freeze();
        var meanwhile = others.ConvertAll(l => l.Succeeded);
        var promoted = await redis.Cluster.WaitForPrimaryOtherThanAsync(slot, primary);
        Assert.All(others.Zip(meanwhile),
            l => Assert.True(l.First.Succeeded > l.Second + 5, "writes to another shard also stopped"));
        var before = plain.Succeeded;
        await Eventually.TrueAsync(() => plain.Succeeded > before + 50, "the shard accepts writes again", s_bound);
        redis.Cluster[primary].Thaw();
        before = durable.Succeeded;
        await Eventually.TrueAsync(() => durable.Succeeded > before + 50, "the old primary acknowledges writes as a replica", s_bound);

        Assert.Equal(promoted.Address.ToString(), EndPointCollection.ToString(client.Deployment.PrimaryOf(durable.Key).EndPoint));
        Assert.Null(await durable.CheckAsync(client));
        foreach (var load in others)
        {
            Assert.Null(await load.CheckAsync(client));
            Assert.Empty(load.Failures);
        }
        output.WriteLine($"outage of the suspended shard: {plain.Longest}");
        Write("the other shards in the meantime", others);
    }

    /// <summary>
    /// Switches over three times. The third switchover must wait, because it needs votes from nodes that have voted recently.
    /// </summary>
    [Fact]
    public Task Planned_switchovers_can_run_back_to_back() => SwitchOverAsync(turns: 3);

    [Fact]
    public async Task Switchover_does_not_wait_forever_for_earlier_failover_votes_to_expire()
    {
        var tag = Tags.OfAll(redis.Cluster)[1];
        await Switchover().RunAsync(tag);
        await redis.Cluster.WaitUntilCompleteAsync();
        var winner = redis.Cluster[await redis.Cluster.PrimaryOfAsync(KeySlot.Of(tag))];
        await Switchover().RunAsync(tag);
        await redis.Cluster.WaitUntilCompleteAsync();
        var nodeTimeout = (string)((object?[])(await winner.ExecuteAsync(default, "CONFIG", "GET", "cluster-node-timeout"))!)[1]!;
        await winner.ExecuteAsync(default, "CONFIG", "SET", "cluster-node-timeout", "600000");
        var clock = new FakeTimeProvider();

        // Only the fake clock advances. The replica's connection always looks new, as if the replica kept reconnecting.
        var switching = Switchover(clock).RunAsync(tag);
        await Eventually.TrueAsync(() => { clock.Advance(TimeSpan.FromHours(1)); return switching.IsCompleted; }, "the switchover ends");

        await winner.ExecuteAsync(default, "CONFIG", "SET", "cluster-node-timeout", nodeTimeout);
        Assert.Contains("does not stay connected", (await Assert.ThrowsAsync<SwitchoverException>(() => switching)).Message);
    }

    [Fact]
    public async Task Write_whose_WAIT_is_cut_off_by_a_switchover_is_retried_on_the_new_primary()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var tag = Tags.OfAll(redis.Cluster)[0];
        await using var writer = client.CreateWriter(
            new() { AcknowledgeTimeout = TimeSpan.FromSeconds(40), RetryTimeout = TimeSpan.FromSeconds(40) });
        var key = $"inherited:{tag}";
        var former = await redis.Cluster.PrimaryOfAsync(KeySlot.Of(tag));
        await client.Deployment.RunAsync(key, d => d.StringSetAsync($"filler:{tag}", new string('x', 100_000)), repeatable: true);

        // This replica makes progress, but never catches up. The write therefore waits until the old primary is demoted.
        await using var link = former.Address.Link(redis.Cluster.Topology.Login, redis.Cluster.Topology.Tls);
        await using var slowReplica = await link.OpenAsync(default);
        await slowReplica.WriteAsync(default, ["SYNC"]);
        await Eventually.TrueAsync(async () => (await NodeRole.ReadAsync(link)).Replicas.Count == 2, "the slow replica is connected");
        var writing = writer.EvaluateAsync(s_count, [key], [], Durability.Replica, default);
        var switching = SwitchAfterWriteAsync();
        for (var offset = 1; !switching.IsCompleted; offset++)
        {
            // The old primary closes the connection when it is demoted.
            await Record.ExceptionAsync(async () => await slowReplica.WriteAsync(default, ["REPLCONF", "ACK", offset]));
            await Task.WhenAny(switching, Task.Delay(TimeSpan.FromMilliseconds(100)));
        }

        await switching;
        Assert.Equal(1, (int)await writing);
        Assert.Equal(1, (int)await client.Deployment.RunAsync(key, d => d.StringGetAsync(key), repeatable: true));

        async Task SwitchAfterWriteAsync()
        {
            await Eventually.TrueAsync(
                () => client.Deployment.RunAsync(key, d => d.KeyExistsAsync(key), repeatable: true),
                "the write is applied");
            Assert.False(writing.IsCompleted);
            await Switchover().RunAsync(key);
        }
    }

    [Fact]
    public async Task Dead_shard_fails_only_its_own_keys_and_recovers_after_a_restart()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var tags = Tags.OfAll(redis.Cluster);
        await using var others = new Loads(client, writer, tags[1], tags[2]);
        await client.Deployment.EvaluateAsync(s_count, [$"lost:{tags[0]}"], []);
        await Eventually.TrueAsync(() => others.All(l => l.Succeeded > 50), "the other shards accept writes");
        var shard = redis.Cluster.Topology.Primaries[0];
        RedisNode[] nodes = [shard, .. redis.Cluster.Topology.ReplicasOf(shard)];

        foreach (var node in nodes)
        {
            redis.Cluster[node].Kill();
        }
        // The type of the first exception varies, because the client may use a connection that is being closed.
        await Assert.ThrowsAnyAsync<Exception>(() => client.Deployment.EvaluateAsync(s_count, [$"lost:{tags[0]}"], []));
        await Assert.ThrowsAsync<RedisUnavailableException>(() => client.Deployment.EvaluateAsync(s_count, [$"lost:{tags[0]}"], []));
        await Task.WhenAll(nodes.Select(n => redis.Cluster[n].StartAsync()));
        await Eventually.HoldsAsync(() => client.Deployment.EvaluateAsync(s_count, [$"lost:{tags[0]}"], []), "the node is available again", s_bound);

        foreach (var load in others)
        {
            Assert.Null(await load.CheckAsync(client));
            Assert.Empty(load.Failures);
        }
    }
}
