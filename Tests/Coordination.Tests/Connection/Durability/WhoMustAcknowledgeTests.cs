using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection;

/// <summary>Tests which replicas a write waits for while replicas join, leave and are promoted.</summary>
public sealed class WhoMustAcknowledgeTests(SentinelFixture redis)
    : IAsyncLifetime, IClassFixture<SentinelFixture>
{
    private static readonly RedisScript s_add = RedisScript.Load<TestClient>("add", repeatable: true);

    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");

    private static readonly DurableWriterOptions s_hasty = new() { AcknowledgeTimeout = TimeSpan.FromSeconds(1) };
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Write_to_a_stable_primary_needs_one_WAIT_and_one_ROLE()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        await BothMustAcknowledgeAsync(client, writer);
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");

        for (var i = 0; i < 200; i++)
        {
            await writer.EvaluateAsync(s_count, ["asked"], [], Durability.Replica, default);
        }

        // On a busy machine, a replica can be late, and the writer then asks again.
        Assert.InRange(await client.CallsAsync("role"), 200, 210);
        Assert.InRange(await client.CallsAsync("wait"), 200, 210);
    }

    [Fact]
    public Task Writes_wait_for_a_killed_replica_until_Sentinels_report_it_down()
        => LostReplicaAsync(isFrozen: false);

    [Fact]
    [Trait("Speed", "Long")]
    public Task Writes_wait_for_a_frozen_replica_until_Sentinels_report_it_down()
        => LostReplicaAsync(isFrozen: true);

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Acknowledgement_from_a_replica_that_cannot_be_promoted_is_not_sufficient()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_hasty);
        await BothMustAcknowledgeAsync(client, writer);
        var aside = await AReplicaAsync();
        var primary = await redis.Redis.CurrentPrimaryAsync();
        var other = redis.Redis[redis.Redis.Topology.Servers.Single(n => n != primary && n != aside.Node)];
        try
        {
            await SetPriorityAsync(0);
            await Eventually.TrueAsync(
                () => Reported(client, aside).Count(replica => replica.Priority == 0) == 3,
                "the Sentinels know that the replica cannot be promoted",
                s_bound);
            await CountAsync(writer);

            other.Freeze();
            await Eventually.TrueAsync(
                () => Reported(client, other).Count(replica => replica.State == ReplicaState.Down) == 3,
                "the Sentinels report the other replica as down",
                s_bound);
            await OneOfTwoAsync(writer);
            other.Thaw();
            await Eventually.HoldsAsync(() => CountAsync(writer), "the replica acknowledges writes again");

            // Suspending a replica that does not count must not affect writes.
            aside.Freeze();
            await CountAsync(writer);
            aside.Thaw();
        }
        finally
        {
            aside.Thaw();
            other.Thaw();
            await SetPriorityAsync(100);
        }

        Task SetPriorityAsync(int priority) => aside.ExecuteAsync(default, "CONFIG", "SET", "replica-priority", $"{priority}");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Writer_waits_for_a_reconnected_replica_before_Sentinels_report_it()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_hasty);
        await BothMustAcknowledgeAsync(client, writer);
        var replica = await AReplicaAsync();
        await using var admin = await TestClient.ConnectAsync(redis.Redis.Topology.ConnectionStringOf(replica.Node));
        var password = await CutOffAsync(admin);
        await Eventually.HoldsAsync(() => CountAsync(writer), "the other replica's acknowledgement is enough", s_bound);
        Sentinels(s => s.Freeze());

        await admin.Database.ExecuteAsync("CONFIG", "SET", "masterauth", password);
        await Eventually.TrueAsync(async () => ReplicationInfo.Parse(
            (await client.Shard.InfoAsync("replication", default)).Info).InSync.Count == 2, "the replica is connected again");
        await Eventually.HoldsAsync(() => CountAsync(writer), "both replicas acknowledge writes", s_bound);
        replica.Freeze();

        await OneOfTwoAsync(writer);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Acknowledged_writes_survive_when_a_replica_is_promoted_beside_a_live_primary()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_hasty);
        await BothMustAcknowledgeAsync(client, writer);
        var promoted = await AReplicaAsync();
        await using var admin = await TestClient.ConnectAsync(redis.Redis.Topology.ConnectionStringOf(promoted.Node));
        // Promotes a replica without notifying this client. After a few seconds, the Sentinels turn the server into a replica again.
        await admin.Database.ExecuteAsync("REPLICAOF", "NO", "ONE");
        await OneOfTwoAsync(writer);
        var acknowledged = 0;
        await Eventually.HoldsAsync(async () => acknowledged = await CountAsync(writer), "writes are acknowledged again", s_bound);

        await redis.Redis.WaitUntilCompleteAsync();

        await Eventually.TrueAsync(
            async () => (int)await client.Database.StringGetAsync("acknowledged") == acknowledged,
            "the primary has kept the write");
        Assert.NotEqual(promoted.Node, await redis.Redis.CurrentPrimaryAsync());
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Connection_opened_after_a_promotion_also_waits_for_the_promoted_replica()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_hasty);
        await BothMustAcknowledgeAsync(client, writer);
        var promoted = await AReplicaAsync();
        await using var admin = await TestClient.ConnectAsync(redis.Redis.Topology.ConnectionStringOf(promoted.Node));
        await admin.Database.ExecuteAsync("REPLICAOF", "NO", "ONE");
        // The Sentinels reconnect, and read the new role at once.
        await admin.Database.ExecuteAsync("CLIENT", "KILL", "TYPE", "normal");
        await Eventually.TrueAsync(
            () => Reported(client, promoted).Count(replica => replica.State == ReplicaState.Promoted) >= 2,
            "most Sentinels report that the replica is a primary",
            s_bound);
        // Otherwise, the Sentinels would turn the server into a replica again.
        Sentinels(s => s.Freeze());

        var clients = (string)(await client.Database.ExecuteAsync("CLIENT", "LIST"))!;
        var first = Assert.Single(clients.Split('\n'), line => line.Contains(":durable-writer", StringComparison.Ordinal));
        await client.Database.ExecuteAsync("CLIENT", "KILL", "ID", first.Split(' ')[0]["id=".Length..]);
        // This write may be the one that notices the closed connection.
        await Assert.ThrowsAnyAsync<Exception>(() => CountAsync(writer));

        var thrown = await Assert.ThrowsAsync<NotDurableException>(() => CountAsync(writer));

        Assert.Equal((2, 1), (thrown.Required, thrown.Acknowledged));
        Assert.Equal("master", (string?)(await admin.Database.ExecuteAsync("ROLE"))[0]);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Failovers_lose_no_acknowledged_write_with_many_concurrent_writers()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var acknowledged = new System.Collections.Concurrent.ConcurrentQueue<int>();
        var next = 0;
        using var stopping = new CancellationTokenSource();
        var writing = Task.WhenAll(Enumerable.Range(0, 50).Select(_ => Task.Run(async () =>
        {
            while (!stopping.IsCancellationRequested)
            {
                var number = Interlocked.Increment(ref next);
                try
                {
                    await writer.EvaluateAsync(s_add, ["many"], [number], Durability.Replica, default);
                    acknowledged.Enqueue(number);
                }
                catch (Exception e) when (e is NotDurableException or RedisUnavailableException or RedisOutcomeUnknownException)
                {
                    // Unacknowledged writes do not count.
                }
            }
        })));
        for (var i = 0; i < 3; i++)
        {
            await WritesGoOnAsync();
            var before = await redis.Redis.CurrentPrimaryAsync();
            var sentinel = redis.Redis.Topology.Sentinels[i];
            await using var connection = await ConnectionMultiplexer.ConnectAsync(
                redis.Redis.Topology.ConnectionStringOf(sentinel), o => o.CommandMap = CommandMap.Sentinel);
            // Repeats the command if the failover fails, which may happen on a busy machine. Sentinel does not retry a failover that was
            // requested with this command.
            await Eventually.TrueAsync(
                async () =>
                {
                    await connection.GetServer(sentinel.Host, sentinel.Port).SentinelFailoverAsync(
                        redis.Redis.Topology.Options.ServiceName).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                    return await redis.Redis.CurrentPrimaryAsync() != before;
                },
                "another server is the primary", s_bound);
            await redis.Redis.WaitForPrimaryOtherThanAsync(before);
            await redis.Redis.WaitUntilCompleteAsync();
        }
        await WritesGoOnAsync();
        await stopping.CancelAsync();
        await writing;

        var present = (await client.Database.SetMembersAsync("many")).Select(v => (int)v).ToHashSet();
        Assert.DoesNotContain(acknowledged, i => !present.Contains(i));

        Task WritesGoOnAsync()
        {
            var before = acknowledged.Count;
            return Eventually.TrueAsync(() => acknowledged.Count > before + 1000, "writes are acknowledged", s_bound);
        }
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Former_primary_with_a_higher_offset_loses_the_second_failover()
    {
        await using var servers = await OwnServers.StartAsync(new());
        await servers.Redis.UpdatePrioritiesAsync();
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        await using var writer = client.CreateWriter(s_hasty);
        var former = servers.Server;
        await former.ExecuteAsync(default, "ACL", "SETUSER", "default", "-psync", "-sync");
        await former.ExecuteAsync(default, "CLIENT", "KILL", "TYPE", "replica");
        await former.ExecuteAsync(default, "SET", "unreplicated", new string('x', 500_000));
        former.Freeze();
        var second = servers.Redis[await servers.Redis.WaitForPrimaryOtherThanAsync(former.Node)];
        var acknowledged = 0;
        await Eventually.HoldsAsync(async () => acknowledged = await CountAsync(writer), "the new primary accepts writes", s_bound);

        // The former primary returns, but cannot copy the data before the second primary fails.
        await second.ExecuteAsync(default, "CONFIG", "SET", "repl-diskless-sync-delay", "600");
        former.Thaw();
        await former.ExecuteAsync(default, "REPLICAOF", second.Node.Host, $"{second.Node.Port}");
        await servers.Redis.UpdatePrioritiesAsync();
        await Eventually.TrueAsync(
            () => Reported(client, former).Count(replica => replica.Offset > 500_000) == 3,
            "the Sentinels know the offset of the former primary",
            s_bound);
        second.Kill();

        var third = servers.Redis[await servers.Redis.WaitForPrimaryOtherThanAsync(second.Node)];
        Assert.Equal($"{acknowledged}", await third.ExecuteAsync(default, "GET", "acknowledged"));
    }

    /// <summary>
    /// Gives a replica a wrong password, so that it loses its link to the primary but is not reconfigured by the Sentinels. Returns the
    /// correct password.
    /// </summary>
    private static async Task<string> CutOffAsync(TestClient replica)
    {
        var password = (string?)(await replica.Database.ExecuteAsync("CONFIG", "GET", "masterauth"))[1];
        await replica.Database.ExecuteAsync("CONFIG", "SET", "masterauth", "wrong");
        await replica.Database.ExecuteAsync("CLIENT", "KILL", "TYPE", "master");
        return password ?? "";
    }

    private static async Task OneOfTwoAsync(DurableWriter writer)
    {
        var thrown = await Assert.ThrowsAsync<NotDurableException>(() => CountAsync(writer));
        Assert.Equal((2, 1), (thrown.Required, thrown.Acknowledged));
    }

    private void Sentinels(Action<RedisProcess> action)
    {
        foreach (var sentinel in redis.Redis.Topology.Sentinels)
        {
            action(redis.Redis[sentinel]);
        }
    }

    public async ValueTask InitializeAsync()
    {
        foreach (var process in redis.Redis.Processes.Values)
        {
            process.Thaw();
            await process.StartAsync();
        }
        await redis.Redis.WaitUntilCompleteAsync();
    }

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    private async Task LostReplicaAsync(bool isFrozen)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_hasty);
        await BothMustAcknowledgeAsync(client, writer);
        var lost = await AReplicaAsync();
        Lose();
        await OneOfTwoUntilReportedAsync();
        await Eventually.HoldsAsync(() => CountAsync(writer), "the other replica's acknowledgement is enough", s_bound);

        lost.Thaw();
        await lost.StartAsync();
        await redis.Redis.WaitUntilCompleteAsync();
        await BothMustAcknowledgeAsync(client, writer);
        Lose();
        await OneOfTwoUntilReportedAsync();

        // On a busy machine, the Sentinels may report the loss before the write begins. One replica is then enough.
        async Task OneOfTwoUntilReportedAsync()
        {
            if (await Record.ExceptionAsync(() => CountAsync(writer)) is { } exception)
            {
                var thrown = Assert.IsType<NotDurableException>(exception);
                Assert.Equal((2, 1), (thrown.Required, thrown.Acknowledged));
            }
            else
            {
                Assert.Contains(Reported(client, lost), replica => replica.State == ReplicaState.Down);
            }
        }

        void Lose()
        {
            if (isFrozen)
            {
                lost.Freeze();
            }
            else
            {
                lost.Kill();
            }
        }
    }

    private static async Task<int> CountAsync(DurableWriter writer)
        => (int)await writer.EvaluateAsync(s_count, ["acknowledged"], [], Durability.Replica, default);

    /// <summary>Returns the Sentinels' latest reports about a replica.</summary>
    private static List<ReportedReplica> Reported(TestClient client, RedisProcess replica)
    {
        var reported = client.Shard.Follower!.RecentViews().SelectMany(view => view.Replicas);
        return [.. reported.Where(candidate => candidate.Node.Equals(replica.Node.Address.EndPoint))];
    }

    private static Task BothMustAcknowledgeAsync(TestClient client, DurableWriter writer) => Eventually.HoldsAsync(
        async () =>
        {
            await CountAsync(writer);
            var reported = client.Shard.Follower!.RecentViews().SelectMany(view => view.RunningReplicas);
            Assert.Equal(3 * 2, reported.Count(replica => replica.IsCandidate));
        },
        "all Sentinels report both replicas", s_bound);

    private async Task<RedisProcess> AReplicaAsync()
    {
        var primary = await redis.Redis.CurrentPrimaryAsync();
        return redis.Redis[redis.Redis.Topology.Servers.First(n => n != primary)];
    }
}
