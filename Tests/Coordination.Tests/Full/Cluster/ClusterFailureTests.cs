using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using AspireRedis.Topology;
using StackExchange.Redis;
using Xunit.Abstractions;

namespace AspireRedis.Coordination.Tests.Full.Cluster;

/// <summary>Kills, suspends and replaces nodes in one shard at a time, while clients write to all shards.</summary>
public sealed class ClusterFailureTests(ClusterFixture redis, ITestOutputHelper output)
    : ClusterFailureTestBase(redis, output), IClassFixture<ClusterFixture>
{
    [Fact]
    public async Task Killed_shard_primary_loses_no_acknowledged_write_and_affects_no_other_shard()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var tags = Tags.OfAll(redis.Cluster);
        var held = await client.Leases.AcquireAsync($"held:{tags[0]}", new LeaseOptions { Ttl = TimeSpan.FromSeconds(60) });
        await writer.EvaluateAsync(s_count, [$"behind:{tags[0]}"], [], Durability.Replica, default);
        var topic = Numbered.Topic($"killed:{tags[0]}");
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g", MinIdle = TimeSpan.FromSeconds(2) });
        await client.PublishAsync(topic, new Numbered(1));
        await group.ReceivedAsync(1);
        await using var durable = new CountingLoad(client, $"durable:{tags[0]}", writer);
        await using var plain = new CountingLoad(client, $"plain:{tags[0]}");
        await using var others = new Loads(client, writer, tags[1], tags[2]);
        await Eventually.TrueAsync(() => durable.Succeeded > 50 && others.All(l => l.Succeeded > 50), "all counters accept writes");
        var slot = KeySlot.Of(durable.Key);
        var primary = await redis.Cluster.PrimaryOfAsync(slot);
        others.ForgetLongest();

        await KillWithUnreplicatedWritesAsync(client, primary, plain);
        var meanwhile = others.ConvertAll(l => l.Succeeded);
        var promoted = await redis.Cluster.WaitForPrimaryOtherThanAsync(slot, primary);
        Assert.All(others.Zip(meanwhile),
            l => Assert.True(l.First.Succeeded > l.Second + 5, "writes to another shard also stopped"));
        var before = plain.Succeeded;
        await Eventually.TrueAsync(() => plain.Succeeded > before + 50, "the shard accepts writes again", s_bound);
        Assert.Equal(promoted.Address.ToString(), EndPointCollection.ToString(client.Deployment.PrimaryOf(durable.Key).EndPoint));

        // The shard's only replica has become the primary, so durable writes need the old primary as a replica.
        await redis.Cluster[primary].StartAsync();
        before = durable.Succeeded;
        await Eventually.TrueAsync(() => durable.Succeeded > before + 50, "a replica acknowledges writes again", s_bound);
        Assert.Null(await durable.CheckAsync(client));
        Assert.True(await plain.CheckAsync(client) is not null, "the check did not detect the lost writes");
        foreach (var load in others)
        {
            Assert.Null(await load.CheckAsync(client));
            Assert.Empty(load.Failures);
        }
        await client.PublishAsync(topic, new Numbered(2));
        await Eventually.TrueAsync(() => group.Received.Numbers().Contains(2), "the consumers handle new events", s_bound);
        held.ThrowIfLost();
        Assert.Null(await client.Leases.TryAcquireAsync(held.Resource));
        await held.DisposeAsync();
        var report = client.Deployment.PrimaryOf(durable.Key).Route!.Observer.Last!;
        Assert.Equal((primary.Address.ToString(), promoted.Address.ToString(), false), (report.From, report.To, report.IsPlanned));
        await Eventually.TrueAsync(() => client.Deployment.PrimaryOf(durable.Key).Route!.Observer.Last!.IsOver, "the duration of the outage is recorded");
        output.WriteLine($"outage after kill -9: {client.Deployment.PrimaryOf(durable.Key).Route!.Observer.Last!.Blackout}");
        Write("the other shards in the meantime", others);
    }

    [Fact]
    public Task Planned_shard_switchover_neither_fails_nor_loses_nor_duplicates_writes() => SwitchOverAsync(turns: 1);

    /// <summary>Kills a primary before it has sent its last acknowledged writes at level Memory to its replica.</summary>
    private async Task KillWithUnreplicatedWritesAsync(TestClient client, RedisNode primary, CountingLoad load)
    {
        var first = redis.Cluster.Topology.PrimaryOf(primary) ?? primary;
        var replica = redis.Cluster.Topology.ReplicasOf(first).Append(first).Single(n => n != primary);
        redis.Cluster[replica].Freeze();
        try
        {
            // Fills the socket buffers, so that all further writes stay in the primary's memory.
            var (key, filler) = ($"filler:{load.Key}", new string('x', 1 << 20));
            for (var megabyte = 0; megabyte < 32; megabyte++)
            {
                await client.Deployment.RunAsync(key, d => d.StringSetAsync(key, filler), repeatable: true);
            }
            var before = load.Succeeded;
            await Eventually.TrueAsync(() => load.Succeeded > before + 20, "more writes are acknowledged", s_bound);
            redis.Cluster[primary].Kill();
        }
        finally
        {
            redis.Cluster[replica].Thaw();
        }
    }
}
