using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection.Errors;

public sealed partial class RedisFailureTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");

    public static TheoryData<Exception, Enum> Failures => new()
    {
        { new RedisConnectionException(ConnectionFailureType.SocketClosed, CommandFlags.None, "sent"), RedisFailureKind.Unknown },
        { new RedisConnectionException(ConnectionFailureType.SocketClosed, CommandFlags.None, "queued", null,
            CommandStatus.WaitingInBacklog), RedisFailureKind.NotApplied },
        { new RedisConnectionException(ConnectionFailureType.SocketClosed, CommandFlags.None, "sent", null, CommandStatus.Sent),
            RedisFailureKind.Unknown },
        { new RedisConnectionException(ConnectionFailureType.UnableToConnect, CommandFlags.None, "none"), RedisFailureKind.NotApplied },
        { new RedisTimeoutException(CommandFlags.None, "queued", CommandStatus.WaitingInBacklog), RedisFailureKind.NotApplied },
        { new RedisTimeoutException(CommandFlags.None, "sent", CommandStatus.Sent), RedisFailureKind.Unknown },
        { new RedisServerException(RedisErrorKind.ConnectionFault, CommandFlags.None, "the PING of the client"), RedisFailureKind.Unknown },
        { new RedisOutcomeUnknownException(new RedisException("x")), RedisFailureKind.Unknown },
        { new RedisUnavailableException(new RedisException("x")), RedisFailureKind.NotApplied },
        { new OperationCanceledException("aborted by the transport"), RedisFailureKind.Unknown },
        { new OperationCanceledException("asked for", new CancellationToken(canceled: true)), RedisFailureKind.Final },
        { new IOException("reset"), RedisFailureKind.Unknown },
        { new InvalidOperationException("x"), RedisFailureKind.Final },
    };

    [Theory]
    [MemberData(nameof(Failures))]
    public void Failure_indicates_whether_the_command_was_applied(Exception exception, Enum expected)
        => Assert.Equal(expected, RedisFailure.Of(exception));

    [Theory]
    [InlineData("READONLY You can't write against a read only replica.", RedisFailureKind.NotApplied)]
    [InlineData("LOADING Redis is loading the dataset in memory", RedisFailureKind.NotApplied)]
    [InlineData("MASTERDOWN Link with MASTER is down", RedisFailureKind.NotApplied)]
    [InlineData("NOREPLICAS Not enough good replicas to write. script: 40, on @user_script:1.", RedisFailureKind.NotApplied)]
    [InlineData("BUSY Redis is busy running a script.", RedisFailureKind.NotApplied)]
    [InlineData("UNBLOCKED force unblock from blocking operation", RedisFailureKind.NotApplied)]
    [InlineData("MOVED 5 127.0.0.1:1", RedisFailureKind.NotApplied, true)]
    [InlineData("ASK 5 127.0.0.1:1", RedisFailureKind.NotApplied, true)]
    [InlineData("TRYAGAIN Multiple keys request during rehashing of slot", RedisFailureKind.NotApplied, true)]
    [InlineData("CLUSTERDOWN The cluster is down", RedisFailureKind.NotApplied, true)]
    [InlineData("ASKEW", RedisFailureKind.Final)]
    [InlineData("BUSYGROUP Consumer Group name already exists", RedisFailureKind.Final)]
    [InlineData("BUSYKEY Target key name already exists.", RedisFailureKind.Final)]
    [InlineData("WRONGTYPE Operation against a key holding the wrong kind of value", RedisFailureKind.Final)]
    [InlineData("OOM command not allowed", RedisFailureKind.Final)]
    [InlineData("MISCONF Errors writing to the AOF file: File too large", RedisFailureKind.Final)]
    public async Task Error_reply_indicates_whether_the_command_was_applied(
        string reply, object expected, bool isOnOtherNode = false)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);

        // StackExchange.Redis follows the redirections MOVED and ASK itself, and then throws another exception.
        var thrown = await Assert.ThrowsAnyAsync<RedisException>(
            () => client.Database.ScriptEvaluateAsync("return redis.error_reply(ARGV[1])", values: [reply]));

        Assert.All([thrown, RedisFailure.OfReply(reply)], exception =>
        {
            Assert.Equal(expected, RedisFailure.Of(exception));
            Assert.Equal(isOnOtherNode, RedisFailure.IsOnOtherNode(exception));
        });
    }

    [Fact]
    public async Task Command_rejected_by_a_demoted_server_is_retried_until_it_is_primary_again()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await client.Database.PingAsync();
        // Makes the server a replica of an address without a server.
        await client.Database.ExecuteAsync("REPLICAOF", "127.0.0.1", "1");

        var write = client.Deployment.EvaluateAsync(s_count, ["demoted"], []);
        await Eventually.TrueAsync(
            async () => ((string)(await client.Database.ExecuteAsync("INFO", "errorstats"))!)
            .Contains("errorstat_READONLY", StringComparison.Ordinal), "the command was rejected");
        Assert.False(write.IsCompleted);
        await client.Database.ExecuteAsync("REPLICAOF", "NO", "ONE");

        Assert.Equal(1, (int)await write.WaitAsync(Eventually.DefaultBound));
    }

    [Fact]
    public async Task Command_rejected_during_a_slow_script_is_retried()
    {
        await using var own = await OwnServers.StartAsync();
        using var proxy = new FaultyProxy(own.ConnectionString);
        await using var client = await TestClient.ConnectAsync(proxy.ConnectionString);
        await using var other = await TestClient.ConnectAsync(own.ConnectionString);
        await client.Database.ExecuteAsync("CONFIG", "SET", "busy-reply-threshold", 1);
        var slow = other.Database.ExecuteAsync("EVAL", "while true do end", 0);
        await Eventually.TrueAsync(
            async () => await Record.ExceptionAsync(() => client.Database.PingAsync())
                is RedisServerException { Kind: RedisErrorKind.Busy }, "the server is busy");

        var append = client.PublishAsync(Numbered.Topic("{busy}"), new Numbered(1));
        var script = client.Deployment.EvaluateAsync(s_count, ["busy:count"], []);
        // A request that reaches the proxy twice was refused and repeated.
        foreach (var key in (string[])["{busy}", "{busy}", "busy:count", "busy:count"])
        {
            await proxy.Delay(key, Task.CompletedTask).WaitAsync(Eventually.DefaultBound);
        }
        Assert.False(append.IsCompleted || script.IsCompleted);
        await client.Database.ExecuteAsync("SCRIPT", "KILL");

        await append.WaitAsync(Eventually.DefaultBound);
        Assert.Equal(1, (int)await script.WaitAsync(Eventually.DefaultBound));
        Assert.Equal(1, await client.Database.StreamLengthAsync("{busy}"));
        await Assert.ThrowsAsync<RedisServerException>(() => slow);
    }

    [Fact]
    public async Task Command_rejected_for_too_few_replicas_is_retried_and_applied_once()
    {
        await using var own = await OwnServers.StartAsync(
            new() { Replicas = 1, Sentinels = 0, ServerSettings = ["min-replicas-to-write 1", "min-replicas-max-lag 1"] });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var replica = own.Redis[own.Redis.Topology.Replicas[0]];
        replica.Freeze();
        await Eventually.TrueAsync(
            async () => await Record.ExceptionAsync(() => client.Database.StringSetAsync("probe", 1))
                is RedisServerException { Kind: RedisErrorKind.NoReplicas }, "Redis rejects writes");

        var append = Task.WhenAll(Enumerable.Range(0, 20).Select(
            n => client.Commands.RunAsync("few", database => database.StreamAddAsync("few", "number", n), repeatable: false)));
        var lease = client.Leases.TryAcquireAsync("few:lease");
        await Eventually.TrueAsync(
            async () => ((string)(await client.Database.ExecuteAsync("INFO", "commandstats"))!)
                .Split('\n').Any(l => Refused().Match(l) is { Success: true } m && m.Groups[1].Value.Length > 2), "the writes are retried");
        Assert.Equal(0, await client.Database.StreamLengthAsync("few"));
        replica.Thaw();

        await append.WaitAsync(Eventually.DefaultBound);
        Assert.NotNull(await lease.WaitAsync(Eventually.DefaultBound));
        Assert.Equal(20, await client.Database.StreamLengthAsync("few"));
    }

    [Fact]
    public async Task Lasting_outage_is_reported_as_unavailable_with_the_command_not_applied()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString, configure: o => o.AsyncTimeout = 500);
        await client.Database.PingAsync();
        own.Server.Kill();
        await Eventually.TrueAsync(() => !client.Connection.IsConnected, "the client detects the lost connection");

        var thrown = await Assert.ThrowsAsync<RedisUnavailableException>(() => client.PublishAsync(Numbered.Topic("{away}"),
            new Numbered(1)));

        Assert.Equal(RedisFailureKind.NotApplied, RedisFailure.Of(thrown));
        await own.Server.StartAsync();
        await Eventually.TrueAsync(async () => !await client.Database.KeyExistsAsync("{away}"), "the server is running again, without the event");
    }

    [Fact]
    public async Task Command_is_not_retried_if_the_client_times_out_slightly_early()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var clock = new FakeTimeProvider();
        var primary = new RedisPrimary(() => client.Connection, () => new()) { Clock = clock };

        var call = primary.RunAsync<bool>(key: null, _ =>
        {
            clock.Advance(RedisPrimary.DefaultRetryTimeout - TimeSpan.FromMilliseconds(16));
            throw new RedisConnectionException(ConnectionFailureType.UnableToConnect, CommandFlags.None, "No connection.",
                commandStatus: CommandStatus.WaitingInBacklog);
        }, repeatable: true);

        await Assert.ThrowsAsync<RedisUnavailableException>(() => call.WaitAsync(Eventually.DefaultBound));
    }

    [Fact]
    public async Task Lost_reply_gives_an_unknown_outcome_unless_the_script_is_repeatable()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var server = redis.Redis[redis.Redis.Topology.Primary];
        foreach (var repeatable in new[] { false, true })
        {
            var script = RedisScript.Load<TestClient>("count", repeatable);
            var key = $"doubt:{repeatable}";
            await client.Deployment.EvaluateAsync(script, ["doubt:loaded"], []);
            var id = (long)await client.Database.ExecuteAsync("CLIENT", "ID");
            // The server delays the write, and then closes the connection.
            await other.Database.ExecuteAsync("CLIENT", "PAUSE", 60_000, "WRITE");
            var write = client.Deployment.EvaluateAsync(script, [key], []);
            await Eventually.TrueAsync(
                async () => ((string)(await other.Database.ExecuteAsync("CLIENT", "LIST", "ID", id))!)
                .Contains("cmd=evalsha", StringComparison.Ordinal), "the server has received the command");
            await other.Database.ExecuteAsync("CLIENT", "KILL", "ID", id);
            if (!repeatable)
            {
                await Assert.ThrowsAsync<RedisOutcomeUnknownException>(() => write);
            }
            await other.Database.ExecuteAsync("CLIENT", "UNPAUSE");
            if (repeatable)
            {
                Assert.Equal(1, (int)await write.WaitAsync(Eventually.DefaultBound));
            }
        }
        Assert.True(server.IsRunning);
    }

    [Theory]
    [InlineData(Durability.Memory)]
    [InlineData(Durability.Replica)]
    public async Task Outcome_stays_unknown_if_the_retry_after_a_lost_reply_is_rejected(Durability durability)
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        await using var direct = await TestClient.ConnectAsync(own.Redis.Topology.ConnectionStringOf(own.Redis.Topology.Primary));
        using var proxy = new FaultyProxy(own.Redis.Topology.ConnectionStringOf(own.Redis.Topology.Primary));
        await using var client = await TestClient.ConnectAsync(proxy.ConnectionString);
        client.Shard.RetryTimeout = TimeSpan.FromSeconds(2);
        await using var writer = client.CreateWriter(
            new() { RetryTimeout = client.Shard.RetryTimeout, AcknowledgeTimeout = Eventually.DefaultBound });
        var save = RedisScript.FromText("save", "return redis.call('SET', KEYS[1], 'placed')", repeatable: true);
        await writer.EvaluateAsync(save, ["loaded"], [], durability, default);
        _ = proxy.LoseReplyTo("order:1", () => direct.Database.ExecuteAsync("CONFIG", "SET", "min-replicas-to-write", 2));

        await Assert.ThrowsAsync<RedisOutcomeUnknownException>(() => writer.EvaluateAsync(save, ["order:1"], [], durability, default));

        Assert.Equal("placed", await direct.Database.StringGetAsync("order:1"));
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task No_publish_fails_during_a_failover_when_Redis_requires_a_minimum_of_replicas()
    {
        await using var own = await OwnServers.StartAsync(new() { ServerSettings = ["min-replicas-to-write 1"] });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var writer = client.CreateWriter(
            new() { AcknowledgeTimeout = Eventually.DefaultBound, RetryTimeout = Eventually.DefaultBound });
        var topic = Numbered.Topic("few");
        await client.PublishAsync(topic, new Numbered(0));
        var before = await own.Redis.CurrentPrimaryAsync();
        using var enough = new CancellationTokenSource();
        var failures = new List<Exception>();
        var appended = 0;
        var appending = Task.WhenAll(Enumerable.Range(0, 8).Select(async _ =>
        {
            while (!enough.IsCancellationRequested)
            {
                try
                {
                    await client.PublishAsync(topic, new Numbered(1));
                    Interlocked.Increment(ref appended);
                }
                catch (Exception e)
                {
                    lock (failures)
                    {
                        failures.Add(e);
                    }
                }
                await Task.Delay(10);
            }
        }));
        await using var sentinel = await ConnectionMultiplexer.ConnectAsync(
            own.Redis.Topology.ConnectionStringOf(own.Redis.Topology.Sentinels[0]), o => o.CommandMap = CommandMap.Sentinel);
        await sentinel.GetServers()[0].SentinelFailoverAsync(own.Redis.Topology.Options.ServiceName);
        var after = await own.Redis.WaitForPrimaryOtherThanAsync(before);
        await using var promoted = await TestClient.ConnectAsync(own.Redis.Topology.ConnectionStringOf(after));
        await Eventually.TrueAsync(
            async () => ((string)(await promoted.Database.ExecuteAsync("INFO", "errorstats"))!)
                .Contains("errorstat_NOREPLICAS", StringComparison.Ordinal), "the new primary has rejected writes because it has too few replicas");
        await own.Redis.WaitUntilCompleteAsync();
        var so = Volatile.Read(ref appended);
        await Eventually.TrueAsync(() => Volatile.Read(ref appended) > so + 50, "new events are appended");
        await enough.CancelAsync();
        await appending;

        Assert.True(failures.Count == 0, string.Join("\n", failures.Select(f => f.ToString()).Distinct()));
        await writer.EvaluateAsync(s_count, ["few:count"], [], Durability.Replica, default);
    }

    [GeneratedRegex("cmdstat_xadd:.*,rejected_calls=([0-9]+)")]
    private static partial Regex Refused();
}
