using Microsoft.Extensions.Diagnostics.HealthChecks;
using StackExchange.Redis;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests the relay while it, the database or Redis fails.</summary>
public sealed class RelayFaultTests() : SqlTestBase(TestDatabase.Sqlite())
{
    // https://github.com/MassTransit/MassTransit/issues/6145 and https://github.com/dotnetcore/CAP/issues/1251
    [Fact]
    public async Task Successor_does_not_repeat_undeleted_rows()
    {
        var crashing = await StartAsync();
        var published = new TestSignal("the relay tries to delete");
        crashing.Faults.BeforeStatement = _ =>
        {
            published.Raise();
            throw new TimeoutException("The process has crashed.");
        };
        await crashing.PublishAsync(1);
        await published.WaitAsync(1);
        await StopAppsAsync();

        var successor = await StartAsync(new App { Redis = crashing.Redis, Handle = App.NoteAsync });
        await successor.PublishAsync(2);
        await successor.Redis.WaitUntilIdleAsync();

        Assert.Equal([1, 2], successor.Numbers);
        Assert.Equal([1, 2], await successor.NotesAsync());
    }

    [Fact]
    public async Task Event_is_published_once_if_the_reply_of_Redis_is_lost()
    {
        var app = await StartAsync(new App { Handle = App.NoteAsync });
        app.Redis.LoseNextReply<Numbered>();

        await app.PublishAsync(1);
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal([1], app.Numbers);
        Assert.Equal([1], await app.NotesAsync());
    }

    [Fact]
    public async Task Rows_that_outlast_a_restart_are_published_once_and_then_forgotten()
    {
        await using var servers = await OwnServers.StartAsync();
        using var admin = await ConnectionMultiplexer.ConnectAsync(servers.ConnectionString);
        var redis = admin.GetDatabase();
        var stream = $"{App.Stream}:{{default}}";
        var first = await StartAsync(new App { RedisConnection = servers.ConnectionString });
        await first.ExecuteAsync("CREATE TRIGGER outage BEFORE DELETE ON redis_outbox BEGIN SELECT RAISE(ABORT, 'down'); END");
        await first.SaveAsync(ledger => Enumerable.Range(1, 20).ToList().ForEach(number => ledger.Publish(new Numbered("a", number))));
        await Eventually.TrueAsync(() => first.CountLogLines("cannot use the database") > 0, "the relay cannot delete the rows");

        // The next relay meets a new row with a lower id, and one published row only in a later batch.
        await first.PublishAsync(21, key: "b");
        await first.ExecuteAsync("UPDATE redis_outbox SET Id = 0 WHERE Id = 21");
        await first.ExecuteAsync("UPDATE redis_outbox SET Outbox = 'hidden' WHERE Id = 20");
        await StopAppsAsync();
        var second = await StartAsync(new App { RedisConnection = servers.ConnectionString });
        await second.ExecuteAsync("DROP TRIGGER outage");
        await PublishAndWaitAsync(22, remainingRows: 1);
        await second.ExecuteAsync("UPDATE redis_outbox SET Outbox = 'ledger'");
        await PublishAndWaitAsync(23, remainingRows: 0);
        await PublishAndWaitAsync(24, remainingRows: 0);

        var entries = await redis.StreamRangeAsync(stream);
        Assert.Equal(Enumerable.Range(1, 24), entries.Select(entry => (int)entry["number"]));
        byte[] versionAndNote = (await redis.StringGetAsync($"{stream}:queue:ledger:relayed"))!;
        Assert.Single(RelayedRow.ParseAll(versionAndNote.AsMemory(versionAndNote.IndexOf((byte)' '))));
        await StopAppsAsync();

        async Task PublishAndWaitAsync(long number, int remainingRows)
        {
            await second.PublishAsync(number);
            await Eventually.TrueAsync(async () => (await second.ReadAsync(ledger => ledger.Outbox)).Count == remainingRows, "it is relayed");
        }
    }

    [Fact]
    public async Task New_row_with_the_id_of_a_published_one_is_published_too()
    {
        var first = await StartAsync();
        await first.PublishAsync(1);
        await first.OutboxIsEmptyAsync();
        await first.ExecuteAsync("DELETE FROM sqlite_sequence");
        await StopAppsAsync();

        var restored = await StartAsync(new App { Redis = first.Redis });
        await restored.PublishAsync(2);
        await restored.OutboxIsEmptyAsync();

        Assert.Equal([1, 2], restored.Numbers);
    }

    [Fact]
    public async Task Suspended_relay_cannot_restore_a_cancelled_timer()
    {
        await using var servers = await OwnServers.StartAsync();
        using var admin = await ConnectionMultiplexer.ConnectAsync(servers.ConnectionString);
        var suspended = await StartAsync(new App { RedisConnection = servers.ConnectionString });
        using var resumed = new ManualResetEventSlim();
        var hasRead = new TestSignal("the relay has read the timer");
        suspended.Faults.AfterQuery = sql =>
        {
            if (SqlFaults.ReadsNewRows(sql))
            {
                hasRead.Raise();
                resumed.Wait(Eventually.DefaultBound);
            }
        };
        await suspended.SaveAsync(ledger => ledger.Schedule(new Numbered("a", 1), TimeSpan.FromHours(1), "timer"));
        await hasRead.WaitAsync(1);

        // The first relay does not notice this until it renews its lease.
        await admin.GetDatabase().KeyDeleteAsync(admin.GetServers()[0].Keys(pattern: "leader:outbox:ledger*").ToArray());
        var successor = await StartAsync(new App { RedisConnection = servers.ConnectionString });
        await successor.RelayStartedAsync();
        await successor.SaveAsync(ledger => ledger.CancelScheduled<Numbered>("timer"));
        await successor.OutboxIsEmptyAsync();
        resumed.Set();
        await Eventually.TrueAsync(
            () => suspended.Log.Lines.Any(line => line.Text.Contains("lost", StringComparison.Ordinal)), "the first relay stops");

        Assert.Equal(0, await successor.Get<IConsumerGroups>().CountScheduledAsync(App.Stream));
        await StopAppsAsync();
    }

    // https://github.com/dotnetcore/CAP/issues/1439
    [Fact]
    public async Task Events_that_are_saved_while_Redis_is_down_arrive_afterwards()
    {
        await using var servers = await OwnServers.StartAsync();
        var app = await StartAsync(new App { RedisConnection = servers.ConnectionString, Handle = App.NoteAsync });
        servers.Server.Kill();

        await app.PublishAsync(1);
        await app.PublishAsync(2);
        await using (var ledger = app.Open())
        {
            await ledger.Outbox.ExecuteUpdateAsync(set => set.SetProperty(row => row.EnqueuedAt, row => row.EnqueuedAt - 61_000));
        }

        Assert.Equal(HealthStatus.Degraded, (await app.HealthAsync()).Status);
        await servers.Server.StartAsync();

        await Eventually.HoldsAsync(async () => Assert.Equal([1, 2], await app.NotesAsync()), "both events are handled");
        await app.OutboxIsEmptyAsync();
        Assert.Equal(HealthStatus.Healthy, (await app.HealthAsync()).Status);
        await StopAppsAsync();
    }

    [Fact]
    public async Task Relay_does_not_repeat_its_events_while_the_replica_is_missing()
    {
        await using var servers = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        using var admin = await ConnectionMultiplexer.ConnectAsync(servers.ConnectionString);
        var app = await StartAsync(new App { RedisConnection = servers.ConnectionString });
        var replica = servers.Redis[servers.Redis.Topology.Replicas[0]];

        // The first event also stores the stream's partitions, which is another write.
        await app.PublishAsync(1);
        await app.OutboxIsEmptyAsync();
        replica.Freeze();

        await app.PublishAsync(2);
        await Eventually.TrueAsync(() => app.CountLogLines("cannot write to Redis") >= 3, "the relay fails three times");

        Assert.Equal(2, await admin.GetDatabase().StreamLengthAsync($"{App.Stream}:{{default}}"));
        replica.Thaw();
        await app.OutboxIsEmptyAsync();
        Assert.Equal(2, await admin.GetDatabase().StreamLengthAsync($"{App.Stream}:{{default}}"));
        await StopAppsAsync();
    }

    [Fact]
    public async Task Restricted_user_relays_the_streams_that_its_rules_allow()
    {
        await using var servers = await OwnServers.StartAsync();
        var options = ConfigurationOptions.Parse(servers.ConnectionString);
        options.AllowAdmin = true;
        using var admin = await ConnectionMultiplexer.ConnectAsync(options);
        var rules = new RedisAccessRules("ledger").Outbox("ledger").Handles("notes", App.Stream);
        await admin.GetDatabase().ExecuteAsync("ACL", ["SETUSER", "ledger", "on", ">secret", .. rules.ToString().Split(' ')]);
        options.User = "ledger";
        options.Password = "secret";
        var relay = await StartAsync(new App { RedisConnection = options.ToString(includePassword: true), Handle = App.NoteAsync });
        var writer = await StartAsync(new App { RedisConnection = options.ToString(includePassword: true) });

        await writer.SaveAsync(ledger =>
        {
            ledger.Publish(new Said("forbidden"));
            ledger.Publish(new Numbered("a", 1));
        });

        await Eventually.HoldsAsync(
            async () =>
            {
                Assert.Equal([1], await relay.NotesAsync());
                Assert.NotNull(Assert.Single(await relay.ReadAsync(ledger => ledger.Outbox)).Error);
            },
            "only the forbidden event remains");
        await StopAppsAsync();
    }
}

/// <summary>Tests the relay with partitions on several shards.</summary>
public sealed class ClusterRelayTests(ClusterFixture cluster) : SqlTestBase(TestDatabase.Sqlite()), IClassFixture<ClusterFixture>
{
    [Fact]
    public async Task Events_of_one_save_reach_all_partitions()
    {
        var app = await StartAsync(new App
        {
            RedisConnection = cluster.ConnectionString,
            Configure = redis => redis.Partition("numbers", 8).Event<Numbered>(numbered => numbered.Key),
            Handle = App.NoteAsync,
        });
        var numbers = Enumerable.Range(0, 20).Select(number => (long)number).ToList();

        await app.SaveAsync(ledger => numbers.ForEach(number => ledger.Publish(new Numbered($"key-{number}", number))));

        await Eventually.HoldsAsync(async () => Assert.Equal(numbers, (await app.NotesAsync()).Order()), "all events are handled");
    }

    [Fact]
    public async Task Shard_that_accepts_no_writes_does_not_delay_the_other_shards()
    {
        var app = await StartAsync(new App
        {
            RedisConnection = cluster.ConnectionString,
            OutboxName = "shards",
            Configure = redis => redis.Partition("words", 16).Event<Said>(said => said.Text!),
        });
        await app.SaveAsync(ledger => ledger.Publish(new Said("stores the partitions")));
        await app.OutboxIsEmptyAsync();
        using var admin = await ConnectionMultiplexer.ConnectAsync(
            await cluster.Cluster.DirectConnectionStringAsync(), options => options.AllowAdmin = true);
        var full = admin.GetServers().First(server => !server.IsReplica
            && !server.Keys(pattern: "leader:outbox:shards*").Any()
            && !server.Keys(pattern: "events:said:partitions").Any());
        var words = Enumerable.Range(0, 100).Select(number => $"{number}").ToLookup(IsOnFullShard);
        await full.ConfigSetAsync("maxmemory", "1");

        await app.SaveAsync(ledger =>
        {
            Array.ForEach(new int[600], _ => ledger.Publish(new Said(words[true].First())));
            ledger.Publish(new Said(words[false].First()));
        });

        await Eventually.HoldsAsync(
            async () => Assert.Equal(600, (await app.ReadAsync(ledger => ledger.Outbox)).Count(row => row.Error is null)),
            "only the rows of the full shard remain");
        await full.ConfigSetAsync("maxmemory", "0");
        await app.OutboxIsEmptyAsync();

        bool IsOnFullShard(string word)
            => full.EndPoint.Equals(full.ClusterConfiguration!.GetBySlot(new Partitions("words", 16).TagOf(word))!.EndPoint);
    }
}
