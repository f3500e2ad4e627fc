using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection;

/// <summary>Tests durable writes to a primary with one replica. Some tests suspend the replica.</summary>
public sealed partial class DurableWriterTests(ReplicaFixture redis) : IClassFixture<ReplicaFixture>, IAsyncLifetime
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");
    private static readonly RedisScript s_broken = RedisScript.Load<TestClient>("broken");
    private static readonly DurableWriterOptions s_patient = new() { AcknowledgeTimeout = TimeSpan.FromSeconds(60) };
    private static readonly DurableWriterOptions s_hasty = new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(300) };

    private RedisProcess Replica => redis.Redis[redis.Redis.Topology.Replicas[0]];

    public async ValueTask InitializeAsync()
    {
        Replica.Thaw();
        await redis.Redis.WaitUntilCompleteAsync();
        // Load the script now. The writer sends the text of an uncached script only after WAIT, and a suspended replica blocks WAIT.
        await redis.Redis[redis.Redis.Topology.Primary].ExecuteAsync(default, "SCRIPT", "LOAD", s_count.Text);
    }

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Fact]
    public async Task Write_acknowledged_with_Replica_durability_exists_on_the_replica()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var replica = await TestClient.ConnectAsync(redis.Redis.Topology.ConnectionStringOf(redis.Redis.Topology.Replicas[0]));
        await using var writer = client.CreateWriter(s_patient);
        await writer.EvaluateAsync(s_count, ["replicated"], [], Durability.Replica, default);
        // Without this, a fast replica might receive the write even if the writer did not wait for the acknowledgement.
        Replica.Freeze();

        var write = writer.EvaluateAsync(s_count, ["replicated"], [], Durability.Replica, default);

        await Eventually.TrueAsync(async () => await client.Database.StringGetAsync("replicated") == 2, "the primary has the write");
        await Task.WhenAny(write, client.Database.PingAsync());
        Assert.False(write.IsCompleted);
        Replica.Thaw();
        Assert.Equal(2, (int)await write);
        Assert.Equal(2, (int)await replica.Database.StringGetAsync("replicated", CommandFlags.DemandReplica));
    }

    [Fact]
    public async Task Script_resent_after_a_cache_flush_waits_for_its_own_replication()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_hasty);
        await Eventually.HoldsAsync(() => writer.EvaluateAsync(s_count, ["forgotten"], [], Durability.Replica, default), "the write is acknowledged");
        var before = (int)await client.Database.StringGetAsync("forgotten");
        // The replica has acknowledged all writes. A WAIT without a new write would now succeed immediately, even with a suspended replica.
        await Eventually.TrueAsync(
            async () => ReplicationOffsets().IsMatch((string)(await client.Database.ExecuteAsync("INFO", "replication"))!),
            "the replica has acknowledged all writes");
        Replica.Freeze();
        await client.Database.ExecuteAsync("SCRIPT", "FLUSH");

        await Assert.ThrowsAsync<NotDurableException>(() => writer.EvaluateAsync(s_count, ["forgotten"], [], Durability.Replica, default));

        Assert.Equal(before + 1, (int)await client.Database.StringGetAsync("forgotten"));
        Replica.Thaw();
        await client.Database.ExecuteAsync("SCRIPT", "FLUSH");
        await Eventually.HoldsAsync(() => writer.EvaluateAsync(s_count, ["forgotten"], [], Durability.Replica, default),
            "writes are acknowledged again");
    }

    [Fact]
    public async Task Write_is_not_durable_when_more_replicas_are_required_than_exist()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { Replicas = 2, AcknowledgeTimeout = TimeSpan.FromSeconds(3) });
        var thrown = await Assert.ThrowsAsync<NotDurableException>(() => writer.EvaluateAsync(s_count, ["too-few"], [], Durability.Replica,
            default));
        Assert.Equal((2, 1), (thrown.Required, thrown.Acknowledged));
    }

    [Fact]
    public async Task Write_is_not_durable_when_there_is_no_replica()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var writer = client.CreateWriter(s_hasty);
        var thrown = await Assert.ThrowsAsync<NotDurableException>(() => writer.EvaluateAsync(s_count, ["absent"], [], Durability.Replica,
            default));
        Assert.Equal(0, thrown.Acknowledged);
        Assert.Equal(1, (int)await client.Database.StringGetAsync("absent"));
    }

    [Fact]
    public async Task Concurrent_writes_share_WAIT_commands()
    {
        const int Writes = 1000;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_patient);
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");

        var results = await Task.WhenAll(Enumerable.Range(0, Writes)
            .Select(_ => writer.EvaluateAsync(s_count, ["grouped"], [], Durability.Replica, default)));

        Assert.Equal(Enumerable.Range(1, Writes), results.Select(r => (int)r).Order());
        Assert.InRange(await client.CallsAsync("wait"), 1, Writes / 10);
    }

    [Fact]
    public async Task Script_error_is_reported_immediately_even_if_the_replica_is_frozen()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_patient);
        await Eventually.HoldsAsync(() => writer.EvaluateAsync(s_count, ["told"], [], Durability.Replica, default), "the write is acknowledged");
        await client.Database.ExecuteAsync("SCRIPT", "LOAD", s_broken.Text);
        Replica.Freeze();
        var failing = writer.EvaluateAsync(s_broken, ["told"], [], Durability.Replica, default);

        await Assert.ThrowsAsync<RedisServerException>(() => failing.WaitAsync(s_patient.AcknowledgeTimeout / 2));

        Replica.Thaw();
        await writer.EvaluateAsync(s_count, ["told:after"], [], Durability.Replica, default);
    }

    [Fact]
    public async Task Write_rejected_for_too_few_replicas_is_retried_and_then_fails_with_the_reason()
    {
        await using var own = await OwnServers.StartAsync(new()
        {
            Replicas = 1, Sentinels = 0, ServerSettings = ["min-replicas-to-write 1", "min-replicas-max-lag 1"],
        });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        // This timeout is longer than the test. The test would therefore time out if a rejected attempt waited for the replica.
        await using var impatient = client.CreateWriter(
            new() { AcknowledgeTimeout = s_patient.AcknowledgeTimeout, RetryTimeout = TimeSpan.FromMilliseconds(300) });
        await using var patient = client.CreateWriter(
            new() { AcknowledgeTimeout = s_patient.AcknowledgeTimeout, RetryTimeout = s_patient.AcknowledgeTimeout });
        await patient.EvaluateAsync(s_count, ["refused"], [], Durability.Replica, default);
        var replica = own.Redis[own.Redis.Topology.Replicas[0]];
        replica.Freeze();
        await Eventually.TrueAsync(
            async () => await Record.ExceptionAsync(() => client.Database.StringSetAsync("probe", 1))
                is RedisServerException { Kind: RedisErrorKind.NoReplicas }, "Redis rejects writes");

        var thrown = await Assert.ThrowsAsync<RedisUnavailableException>(
            () => impatient.EvaluateAsync(s_count, ["refused"], [], Durability.Replica, default).WaitAsync(s_patient.AcknowledgeTimeout / 2));
        Assert.Contains("NOREPLICAS", thrown.Message, StringComparison.Ordinal);
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");
        var write = patient.EvaluateAsync(s_count, ["refused"], [], Durability.Replica, default);
        await Eventually.TrueAsync(async () => await client.CallsAsync("evalsha") > 10, "the write is retried");
        // Retries must not open new connections.
        var info = (string)(await client.Database.ExecuteAsync("INFO", "stats"))!;
        Assert.InRange(int.Parse(Connections().Match(info).Groups[1].Value, System.Globalization.CultureInfo.InvariantCulture), 0, 3);
        replica.Thaw();

        Assert.Equal(2, (int)await write.WaitAsync(s_patient.AcknowledgeTimeout / 2));
    }

    [Fact]
    public async Task Write_cancelled_before_it_is_sent_is_not_applied()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_patient);
        await writer.EvaluateAsync(s_count, ["before"], [], Durability.Replica, default);
        Replica.Freeze();
        // Redis applies this write, but its WAIT blocks the connection, so the following writes are queued.
        var sent = writer.EvaluateAsync(s_count, ["before"], [], Durability.Replica, default);
        await Eventually.TrueAsync(async () => (int)await client.Database.StringGetAsync("before") == 2, "the first write is applied");
        using var cancellation = new CancellationTokenSource();
        var queued = writer.EvaluateAsync(s_count, ["cancelled"], [], Durability.Replica, cancellation.Token);
        var behind = writer.EvaluateAsync(s_count, ["behind"], [], Durability.Replica, default);

        await cancellation.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => queued);

        Replica.Thaw();
        await sent;
        await behind;
        Assert.False(await client.Database.KeyExistsAsync("cancelled"));
    }

    [Fact]
    public async Task Dispose_fails_queued_and_later_writes()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromSeconds(5), MaxBatch = 1 });
        Replica.Freeze();
        var sent = writer.EvaluateAsync(s_count, ["disposed"], [], Durability.Replica, default);
        await Eventually.TrueAsync(() => client.Database.KeyExistsAsync("disposed"), "the first write is applied");
        var queued = Enumerable.Range(0, 20).Select(_ => writer.EvaluateAsync(s_count, ["queued"], [], Durability.Replica, default))
            .ToArray();

        await writer.DisposeAsync();
        await writer.DisposeAsync();

        await Assert.ThrowsAsync<NotDurableException>(() => sent);
        await Assert.AllAsync(queued, write => Assert.ThrowsAsync<ObjectDisposedException>(() => write));
        await Assert.ThrowsAsync<ObjectDisposedException>(() => writer.EvaluateAsync(s_count, ["queued"], [], Durability.Replica, default));
        await Assert.ThrowsAsync<ObjectDisposedException>(() => writer.EvaluateAsync(s_count, ["queued"], [], Durability.Memory, default));
        Assert.False(await client.Database.KeyExistsAsync("queued"));
    }

    [Fact]
    public async Task Write_rejected_by_the_client_does_not_fail_the_others_in_its_batch()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_patient);
        Replica.Freeze();
        var first = CountAsync([]);
        await Eventually.TrueAsync(() => client.Database.KeyExistsAsync("neighbours"), "the first write is applied");
        var (before, refused, after) = (CountAsync([]), CountAsync([.. Enumerable.Repeat<RedisValue>(1, 1_100_000)]), CountAsync([]));

        Replica.Thaw();

        await Assert.ThrowsAsync<RedisCommandException>(() => refused);
        Assert.Equal([1, 2, 3], (await Task.WhenAll(first, before, after)).Select(count => (int)count));

        Task<RedisResult> CountAsync(RedisValue[] arguments)
            => writer.EvaluateAsync(s_count, ["neighbours"], arguments, Durability.Replica, default);
    }

    [Fact]
    public async Task Applied_write_has_an_unknown_outcome_if_the_writer_is_disposed_before_a_retry()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var writer = client.CreateWriter(new() { AcknowledgeTimeout = s_patient.AcknowledgeTimeout, RetryTimeout = TimeSpan.FromHours(1) });
        var set = RedisScript.FromText("set", "return redis.call('SET', KEYS[1], 1)", repeatable: true);
        await client.Database.ExecuteAsync("SCRIPT", "LOAD", set.Text);
        Replica.Freeze();
        var write = writer.EvaluateAsync(set, ["interrupted"], [], Durability.Replica, default);
        await Eventually.TrueAsync(() => client.Database.KeyExistsAsync("interrupted"), "the write is applied");

        var disposing = writer.DisposeAsync();
        await client.Database.ExecuteAsync("CLIENT", "KILL", "TYPE", "normal");
        await disposing;

        await Assert.ThrowsAsync<RedisOutcomeUnknownException>(() => write);
    }

    [Fact]
    public async Task Write_that_was_queued_for_too_long_fails_without_being_sent()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { RetryTimeout = TimeSpan.Zero, MaxBatch = 1 });
        Replica.Freeze();

        // Each write that is sent waits a second for the replica.
        var writes = Enumerable.Range(0, 3).Select(i => writer.EvaluateAsync(s_count, [$"late:{i}"], [], Durability.Replica, default))
            .ToList();

        await Assert.ThrowsAsync<RedisUnavailableException>(() => writes[^1]);
        Assert.False(await client.Database.KeyExistsAsync("late:2"));
    }

    [Fact]
    public async Task Writer_that_was_never_used_can_be_disposed()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.CreateWriter().DisposeAsync();
    }

    [Fact]
    public async Task Write_fails_when_the_primary_is_killed_and_the_writer_recovers_after_a_restart()
    {
        await using var own = await OwnServers.StartAsync(new RedisTopologyOptions { Replicas = 1, Sentinels = 0 });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var writer = client.CreateWriter(s_hasty);
        await Eventually.HoldsAsync(() => writer.EvaluateAsync(s_count, ["killed"], [], Durability.Replica, default), "the write is acknowledged");
        own.Server.Kill();

        var thrown = await Record.ExceptionAsync(() => writer.EvaluateAsync(s_count, ["killed"], [], Durability.Replica, default));
        Assert.True(thrown is RedisUnavailableException or RedisOutcomeUnknownException, $"{thrown}");

        await own.Server.StartAsync();
        await Eventually.HoldsAsync(() => writer.EvaluateAsync(s_count, ["killed"], [], Durability.Replica, default),
            "writes are acknowledged again");
    }

    [Fact]
    public async Task Error_names_the_invalid_option()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        Refuses("Replicas", new() { Replicas = 0 });
        Refuses("ReplicaLossTimeout", new() { ReplicaLossTimeout = TimeSpan.FromSeconds(-1) });
        // WAIT treats a timeout of zero as infinite.
        Refuses("AcknowledgeTimeout", new() { AcknowledgeTimeout = TimeSpan.Zero });
        Refuses("AcknowledgeTimeout", new() { AcknowledgeTimeout = TimeSpan.FromMicroseconds(999) });
        Refuses("AcknowledgeTimeout", new() { AcknowledgeTimeout = TimeSpan.FromDays(30) });
        await using var writer = client.CreateWriter();
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>("durability", () => writer.EvaluateAsync(
            RedisScript.Load<TestClient>("add"), ["unknown-level"], [1], (Durability)77, default));

        void Refuses(string name, DurableWriterOptions options)
            => Assert.Equal(name, Assert.ThrowsAny<ArgumentException>(() => client.CreateWriter(options)).ParamName);
    }

    [GeneratedRegex("total_connections_received:([0-9]+)")]
    private static partial Regex Connections();

    [GeneratedRegex("offset=([0-9]+),.*master_repl_offset:\\1\\s", RegexOptions.Singleline)]
    private static partial Regex ReplicationOffsets();
}
