using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Coordination.Tests.Connection.Cluster;

public sealed class MovingSlotTests(ClusterFixture redis) : IClassFixture<ClusterFixture>
{
    private static readonly OrderedIndex<Seat> s_all = new("all");

    [Fact]
    public async Task Errors_and_health_checks_name_a_slot_that_is_being_migrated()
    {
        await using var host = await TestHost.StartAsync(redis.ConnectionString);
        await host.Store.TransactAsync(tx => tx.CreditAsync("a"));
        await host.Store.TransactAsync(tx => tx.CreditAsync("b"));
        var slot = KeySlot.Of("{default}");
        var from = await redis.Cluster.PrimaryOfAsync(slot);
        var to = redis.Cluster.Topology.Primaries.First(primary => primary != from);

        await redis.Cluster.MoveSlotPartlyAsync(slot, from, to);

        await host.UntilHealthAsync("redis-coordination", HealthStatus.Degraded, "Warning server:moving-slots", $"{slot}");
        var errors = await Task.WhenAll(
            Assert.ThrowsAsync<RedisUnavailableException>(() => host.Events.PublishAsync(new Credited("a"))),
            Assert.ThrowsAsync<RedisUnavailableException>(() => host.Store.TransactAsync(tx => tx.CreditAsync("new"))),
            Assert.ThrowsAsync<RedisUnavailableException>(() => host.Leases.AcquireAsync("lock:{default}")));
        Assert.All(errors, error => Assert.True(error.Message.Contains("slot is moving", StringComparison.Ordinal), error.ToString()));

        await redis.Cluster.MoveSlotAsync(slot, from, to);

        await host.UntilHealthAsync("redis-coordination", HealthStatus.Healthy);
        Assert.Equal(2, await host.Store.TransactAsync(tx => tx.CreditAsync("a")));
        Assert.Equal(0, await host.Store.BalanceAsync("new"));
    }

    [Fact]
    public async Task Commit_that_empties_a_key_of_a_moving_slot_applies_nothing_until_the_move_ends()
    {
        const string Stream = "events:audited:{default}";
        await using var host = await TestHost.StartAsync(redis.ConnectionString);
        await host.Store.WriteAsync(tx =>
        {
            tx.Publish(new Audited("first"));
            tx.Schedule(new Audited("old"), TimeSpan.FromHours(1), key: "old");
        });
        var slot = KeySlot.Of("{default}");
        var from = await redis.Cluster.PrimaryOfAsync(slot);
        var to = redis.Cluster.Topology.Primaries.First(primary => primary != from);

        await redis.Cluster.BeginMoveAsync(slot, from, to);
        var failure = await Record.ExceptionAsync(() => host.Store.WriteAsync(ReplaceTimer));
        await redis.Cluster.MoveSlotAsync(slot, from, to);

        await AssertStoredAsync(events: 1, "audited:old");
        Assert.IsType<RedisUnavailableException>(failure);
        await host.Store.WriteAsync(ReplaceTimer);
        await AssertStoredAsync(events: 2, "audited:new");

        static void ReplaceTimer(IRedisTransaction tx)
        {
            tx.Publish(new Audited("second"));
            tx.CancelScheduled<Audited>("old");
            tx.Schedule(new Audited("new"), TimeSpan.FromHours(1), key: "new");
        }

        async Task AssertStoredAsync(long events, string timer)
        {
            var deployment = host.Get<RedisDeployment>();
            var length = await deployment.RunAsync(Stream, db => db.StreamLengthAsync(Stream), repeatable: true, default);
            var timers = await deployment.RunAsync(Stream, db => db.SortedSetRangeByRankAsync($"{Stream}:schedule"), repeatable: true, default);
            Assert.Equal((events, timer), (length, string.Join(' ', timers)));
        }
    }

    [Fact]
    public async Task Migration_of_records_repeats_a_scan_during_which_their_slot_has_moved()
    {
        // The job waits for this instance, so only the test advances the migration.
        await using var old = await TestHost.StartAsync(redis.ConnectionString);
        await old.Get<InstanceReporter>().ReportAsync(default);
        await old.Store.WriteAsync(tx => Enumerable.Range(0, 500).ToList().ForEach(number => tx.Set($"{number}", new Seat(number))));
        var slot = KeySlot.Of("{default}");
        var from = await redis.Cluster.PrimaryOfAsync(slot);
        var to = redis.Cluster.Topology.Primaries.First(primary => primary != from);
        var move = new Lazy<Task>(() => redis.Cluster.MoveSlotAsync(slot, from, to));
        await using var current = await TestHost.StartAsync(
            redis.ConnectionString,
            app => app.Record<Seat>(record => record.Index(s_all)).Services.InterceptCommits(MoveAndCommitAsync));
        var store = current.Get<DeploymentRoot>().Store;
        var migration = new Migration(store, store.Records.Of<Seat>());

        await migration.ContinueAsync(TimeSpan.MaxValue, default);
        await Assert.ThrowsAsync<InvalidOperationException>(() => store.Query(s_all).ToPageAsync());

        await Eventually.TrueAsync(async () =>
        {
            await migration.ContinueAsync(TimeSpan.MaxValue, default);
            return await current.Get<IRecordMigrations>().ListAsync() is [];
        }, "the migration has finished");
        Assert.Equal(500, (await store.Query(s_all).ToPageAsync(count: 1000)).Items.Count);

        async Task<CommitOutcome> MoveAndCommitAsync(Commit commit, IStorage storage)
        {
            if (commit.Records.Any(key => RecordType.NameIn(key) == "seat"))
            {
                await move.Value;
            }

            return await storage.CommitAsync(commit);
        }
    }

    [RedisName("seat")]
    private sealed record Seat(int Number);
}
