using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Holding;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection.Cluster;

/// <summary>Kills, suspends and replaces nodes in one shard at a time, while clients write to all shards.</summary>
public sealed class ClusterFailureTests(ClusterFixture redis, ITestOutputHelper output)
    : IAsyncLifetime, IClassFixture<ClusterFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");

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

    [Fact]
    [Trait("Speed", "Long")]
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
    [Trait("Speed", "Long")]
    public Task Planned_switchovers_can_run_back_to_back() => SwitchOverAsync(turns: 3);

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Switchover_does_not_wait_forever_for_earlier_failover_votes_to_expire()
    {
        var tag = Tags.OfAll(redis.Cluster)[1];
        await Switchover().RunForShardAsync(tag);
        await redis.Cluster.WaitUntilCompleteAsync();
        var winner = redis.Cluster[await redis.Cluster.PrimaryOfAsync(KeySlot.Of(tag))];
        await Switchover().RunForShardAsync(tag);
        await redis.Cluster.WaitUntilCompleteAsync();
        var nodeTimeout = (string)((object?[])(await winner.ExecuteAsync(default, "CONFIG", "GET", "cluster-node-timeout"))!)[1]!;
        await winner.ExecuteAsync(default, "CONFIG", "SET", "cluster-node-timeout", "600000");
        var clock = new FakeTimeProvider();

        // Only the fake clock advances. The replica's connection always looks new, as if the replica kept reconnecting.
        var switching = Switchover(clock).RunForShardAsync(tag);
        await Eventually.TrueAsync(() => { clock.Advance(TimeSpan.FromHours(1)); return switching.IsCompleted; }, "the switchover ends");

        await winner.ExecuteAsync(default, "CONFIG", "SET", "cluster-node-timeout", nodeTimeout);
        Assert.Contains("does not stay connected", (await Assert.ThrowsAsync<SwitchoverException>(() => switching)).Message);
    }

    [Fact]
    [Trait("Speed", "Long")]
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
            await Record.ExceptionAsync(() => switching.WaitAsync(TimeSpan.FromMilliseconds(100)));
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
            await Switchover().RunForShardAsync(key);
        }
    }

    [Fact]
    [Trait("Speed", "Long")]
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

    public async ValueTask InitializeAsync()
    {
        foreach (var process in redis.Cluster.Processes.Values)
        {
            // A failed test may have left nodes suspended or stopped.
            process.Thaw();
            await process.StartAsync();
        }
        await redis.Cluster.WaitUntilCompleteAsync();
    }

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    private async Task SwitchOverAsync(int turns)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var tags = Tags.OfAll(redis.Cluster);
        await using var loads = new Loads(client, writer, tags[0], tags[1], tags[2]);
        await Eventually.TrueAsync(() => loads.All(l => l.Succeeded > 50), "all counters accept writes");
        var switchover = Switchover();
        loads.ForgetLongest();

        for (var turn = 0; turn < turns; turn++)
        {
            var before = await redis.Cluster.PrimaryOfAsync(KeySlot.Of(tags[2]));
            var result = await switchover.RunForShardAsync(tags[2]);
            Assert.Equal(before.Address.ToString(), EndPointCollection.ToString(result.From));
            var after = await redis.Cluster.PrimaryOfAsync(KeySlot.Of(tags[2]));
            Assert.Equal(after.Address.ToString(), EndPointCollection.ToString(result.To));
            var counts = loads.Select(l => l.Succeeded).ToList();
            output.WriteLine(
                $"writes delayed by at most {result.Paused.TotalMilliseconds:0} ms, agreed after {result.Elapsed.TotalMilliseconds:0} ms");
            await Eventually.TrueAsync(() => loads.Zip(counts).All(l => l.First.Succeeded > l.Second + 50), "new writes are accepted", s_bound);
            await redis.Cluster.WaitUntilCompleteAsync();
        }

        foreach (var load in loads)
        {
            Assert.Null(await load.CheckAsync(client));
            Assert.Empty(load.Failures);
            Assert.Equal(0, load.Unknown);
        }
        Write("planned switchover, by shard, at levels Replica and Memory", loads);
        Assert.True(client.Deployment.PrimaryOf(tags[2]).Route!.Observer.Last!.IsPlanned);
    }

    private PlannedSwitchover Switchover(TimeProvider? clock = null) => new(
        RedisConnectionString.Parse(redis.ConnectionString), NullLogger<PlannedSwitchover>.Instance, clock);

    private void Write(string what, Loads loads)
        => output.WriteLine($"{what}: longest waits {string.Join(", ", loads.Select(l => $"{l.Longest.TotalMilliseconds:0}"))} ms");

    /// <summary>Contains two loads for each hash tag: one at level Replica and one at level Memory.</summary>
    private sealed class Loads : List<CountingLoad>, IAsyncDisposable
    {
        public Loads(TestClient client, DurableWriter writer, params string[] tags)
        {
            foreach (var tag in tags)
            {
                Add(new CountingLoad(client, $"{Guid.NewGuid():N}:{tag}", writer));
                Add(new CountingLoad(client, $"{Guid.NewGuid():N}:{tag}"));
            }
        }

        public void ForgetLongest() => ForEach(l => l.ForgetLongest());

        public async ValueTask DisposeAsync()
        {
            foreach (var load in this)
            {
                await load.DisposeAsync();
            }
        }
    }
}
