using System.Diagnostics;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Holding;
using AspireRedis.Topology;

namespace AspireRedis.Coordination.Tests.Connection.Cluster;

[Collection(SharedClusterCollection.Name)]
public sealed class ClusterReshardTests(ClusterFixture redis, ITestOutputHelper output)
{
    [Fact]
    public Task Resharding_under_load_causes_no_failure_loss_duplicate_or_reordering()
        => MoveUnderLoadAsync(20, redis.Cluster.Topology.Primaries[2], redis.Cluster.Topology.Primaries[1]);

    [Fact]
    [Trait("Speed", "Long")]
    public Task Moving_1000_slots_under_load_causes_no_failure_loss_duplicate_or_reordering()
        => MoveUnderLoadAsync(1000, redis.Cluster.Topology.Primaries[0], redis.Cluster.Topology.Primaries[1]);

    [AtomicMigrationFact]
    [Trait("Speed", "Long")]
    public Task Atomic_slot_migration_causes_no_failure_loss_duplicate_or_reordering()
        => MoveUnderLoadAsync(500, redis.Cluster.Topology.Primaries[1], redis.Cluster.Topology.Primaries[2], isAtomic: true);

    [AtomicMigrationFact]
    public async Task Partition_accepts_commits_while_an_atomic_migration_copies_its_slot()
    {
        // This test changes a setting of the servers, so it needs its own cluster.
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(ClusterFixture.QuickOptions));
        await using var host = await TestHost.StartAsync(cluster.ConnectionString);
        await host.Store.WriteAsync(tx => Enumerable.Range(0, 1000).ToList().ForEach(number => tx.Set($"old-{number}", new Account(1))));
        var slot = KeySlot.Of("{default}");
        var from = await cluster.PrimaryOfAsync(slot);
        var to = cluster.Topology.Primaries.First(primary => primary != from);

        // The copy takes 8 ms for each key, so it outlasts the 5 s for which a call would wait.
        await cluster.Control.ExecuteAsync(from, default, "CONFIG", "SET", "rdb-key-save-delay", "8000");
        var watch = Stopwatch.StartNew();
        var moving = MigrateAsync(cluster, [slot], from, to);
        var commits = 0;
        var longest = TimeSpan.Zero;
        for (; !moving.IsCompleted; commits++)
        {
            var began = watch.Elapsed;
            await host.Store.TransactAsync(async tx =>
            {
                await tx.CreditAsync("old-0");
                await tx.CreditAsync($"new-{commits}");
            });
            longest = TimeSpan.FromTicks(Math.Max(longest.Ticks, (watch.Elapsed - began).Ticks));
        }

        await moving;
        output.WriteLine($"{commits} commits in {watch.Elapsed.TotalSeconds:0.0} s, longest wait {longest.TotalMilliseconds:0} ms");
        Assert.True(watch.Elapsed > TimeSpan.FromSeconds(5), "The copy was too fast to show anything.");
        Assert.Equal(commits + 2, await host.Store.TransactAsync(tx => tx.CreditAsync("old-0")));
        Assert.Equal(1, await host.Store.BalanceAsync("old-999"));
        Assert.Equal(1, await host.Store.BalanceAsync($"new-{commits - 1}"));
    }

    private static async Task MigrateAsync(LocalCluster cluster, List<int> slots, RedisNode from, RedisNode to)
    {
        var first = $"{slots[0]}";
        var last = $"{slots[^1]}";
        if (AtomicMigrationFactAttribute.IsValkey)
        {
            var target = (string)(await cluster.Control.ExecuteAsync(to, default, "CLUSTER", "MYID"))!;
            await cluster.Control.ExecuteAsync(from, default, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, last, "NODE", target);
        }
        else
        {
            await cluster.Control.ExecuteAsync(to, default, "CLUSTER", "MIGRATION", "IMPORT", first, last);
        }

        await Eventually.TrueAsync(async () => (await cluster.PrimaryOfAsync(slots[0])).Address == to.Address, "the slots have moved");
    }

    private async Task MoveUnderLoadAsync(int slots, RedisNode from, RedisNode to, bool isAtomic = false)
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = one.CreateWriter();
        var topic = Numbered.Topic($"moving-{slots}", 64);
        var moving = MovingSlots(topic, from, slots);
        Assert.Contains(topic.Keys, key => moving.Contains(KeySlot.Of(key)));
        var tags = Tags.In(redis.Cluster.Topology.SlotsOf(from)).Where(t => moving.Contains(KeySlot.Of(t))).Take(3).ToList();
        await using var durable = new CountingLoad(one, $"durable:{tags[0]}", writer);
        await using var plain = new CountingLoad(one, $"plain:{tags[1]}");
        await using var group = ProgressGroup.Run(one, topic);
        await using var second = ProgressGroup.Run(other, topic);
        // A stream without partitions. The consumer waits in a blocking XREADGROUP, which the server aborts when the stream moves.
        var whole = Numbered.Topic($"whole:{tags[1]}");
        await using var reader = new RunningGroup<Numbered>(one, whole, new() { Group = "g", MinIdle = TimeSpan.FromSeconds(10) });
        using var enough = new CancellationTokenSource();
        var appended = 0;
        var appending = Task.Run(async () =>
        {
            for (; !enough.IsCancellationRequested; appended++)
            {
                await one.PublishAsync(topic, new Numbered(appended));
                await one.PublishAsync(whole, new Numbered(appended));
                await Task.Delay(5, CancellationToken.None);
            }
        });
        await Eventually.TrueAsync(() => durable.Succeeded > 50 && plain.Succeeded > 50
            && group.Received.Count > 0 && second.Received.Count > 0, "all clients have made progress");
        durable.ForgetLongest();
        plain.ForgetLongest();
        var waited = new LeaseOptions { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(5) };
        var held = await one.Leases.AcquireAsync($"moved:{tags[2]}", waited);
        var waiting = other.Leases.AcquireAsync($"moved:{tags[2]}", waited);

        // Moves several slots in parallel, because the nodes write each step to disk.
        await (isAtomic
            ? MigrateAsync(redis.Cluster, moving, from, to)
            : Parallel.ForEachAsync(moving, new ParallelOptions { MaxDegreeOfParallelism = 8 },
                async (slot, cancelled) => await redis.Cluster.MoveSlotAsync(slot, from, to, cancelled)));

        // The lease has moved with its slot. Releasing the lease on the new primary must wake the waiter.
        await held.DisposeAsync();
        await using (var next = await waiting.WaitAsync(TimeSpan.FromSeconds(60)))
        {
            Assert.True(next.FencingToken > held.FencingToken);
        }
        var counts = (durable.Succeeded, plain.Succeeded);
        await Eventually.TrueAsync(() => durable.Succeeded > counts.Item1 + 50 && plain.Succeeded > counts.Item2 + 50, "new writes are accepted");
        await enough.CancelAsync();
        await appending;
        await Eventually.HoldsAsync(() => one.AssertProgressAsync(topic, appended),
            "each event took effect exactly once, in order for each key", TimeSpan.FromSeconds(60));
        await Eventually.TrueAsync(() => reader.Received.Numbers().Distinct().Count() == appended, "all events in the topic without partitions are delivered",
            TimeSpan.FromSeconds(60));
        foreach (var load in new[] { durable, plain })
        {
            Assert.Null(await load.CheckAsync(one));
            Assert.Empty(load.Failures);
        }
        output.WriteLine(
            $"{appended} events, longest waits {durable.Longest.TotalMilliseconds:0} ms (Replica), {plain.Longest.TotalMilliseconds:0} ms (Memory)");
        Assert.Equal((await redis.Cluster.PrimaryOfAsync(moving[0])).Address, to.Address);
        Assert.Equal(to.Port, Assert.IsType<System.Net.IPEndPoint>(one.Deployment.PrimaryOf(tags[0]).EndPoint).Port);
    }

    /// <summary>Returns consecutive slots that belong to a primary. At least one of them contains a partition with events.</summary>
    private List<int> MovingSlots(TestTopic<Numbered> topic, RedisNode from, int count)
    {
        var slots = redis.Cluster.Topology.SlotsOf(from);
        var used = Enumerable.Range(0, 10).Select(d => KeySlot.Of(topic.KeyOf($"{d}")))
            .Where(s => s >= slots.First && s <= slots.Last);
        var first = Math.Min(used.Min(), slots.Last - count + 1);
        return [.. Enumerable.Range(first, count)];
    }
}
