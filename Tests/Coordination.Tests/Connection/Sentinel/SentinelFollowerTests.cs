using System.Diagnostics;
using System.Net;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection.Sentinel;

public sealed class SentinelFollowerTests(SentinelFixture redis)
    : IAsyncLifetime, IClassFixture<SentinelFixture>
{
    private const string Name = "followed";

    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");

    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Client_stops_writing_to_the_old_primary_right_after_SENTINEL_FAILOVER()
    {
        // Sentinels publish on channels without this prefix.
        const string ChannelPrefix = "app:";
        using var telemetry = new Telemetry();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, configure: o =>
        {
            o.ClientName = Name;
            o.ChannelPrefix = RedisChannel.Literal(ChannelPrefix);
        });
        await client.Deployment.EvaluateAsync(s_count, ["followed"], []);
        var before = await redis.Redis.CurrentPrimaryAsync();
        await using var old = await TestClient.ConnectAsync(redis.Redis.Topology.ConnectionStringOf(before));
        await FailOverAsync();

        await Eventually.TrueAsync(() => !Node(before).Equals(client.Shard.EndPoint), "the client uses another node");

        // The old server still considers itself a primary, so only the Sentinels can have informed the client of the change.
        Assert.IsType<Role.Master>(await old.Shard.Server.RoleAsync());
        await Eventually.HoldsAsync(
            () => client.Deployment.EvaluateAsync(s_count, [$"{ChannelPrefix}followed:after"], []), "a write succeeds");
        Assert.False(await old.Database.KeyExistsAsync($"{ChannelPrefix}followed:after"));
        Assert.True(await client.Database.KeyExistsAsync($"{ChannelPrefix}followed:after"));
        Assert.DoesNotContain(await ClientsAsync(old), name => name.StartsWith(Name, StringComparison.Ordinal));

        await Eventually.TrueAsync(() => telemetry.FailoversFrom($"{before.Address}").Any(), "the failover is recorded as a span", s_bound);
        var span = telemetry.FailoversFrom($"{before.Address}").First();
        Assert.Equal(EndPointCollection.ToString(client.Shard.EndPoint), span.GetTagItem("redis.failover.to"));
        Assert.Equal(false, span.GetTagItem("redis.failover.planned"));
        string[] phases = [.. span.Events.Select(e => e.Name)];
        foreach (var phase in (string[])["selected-slave", "followed", "first-success", "switch-master"])
        {
            Assert.Contains(phase, phases);
        }
        Assert.True(Array.IndexOf(phases, "followed") < Array.IndexOf(phases, "first-success"), string.Join(' ', phases));
        Assert.Contains(telemetry.Values, v => v is ("redis.failovers", 1));
    }

    [Fact]
    public async Task Client_follows_a_newer_epoch_although_its_first_attempts_have_failed()
    {
        await using var own = await LocalRedis.StartAsync(RedisTopology.Create(new() { Replicas = 1 }));
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await client.Deployment.EvaluateAsync(s_count, ["attempts"], []);
        var successor = own.Topology.Replicas[0];
        var sentinels = own.Topology.Sentinels.Select(sentinel => own[sentinel]).ToList();
        await own[successor].ExecuteAsync(default, "ACL", "SETUSER", "default", "-get");

        // Without a majority, only the epoch can convince the client.
        sentinels[1].Freeze();
        sentinels[2].Freeze();
        await Eventually.HoldsAsync(
            () => sentinels[0].ExecuteAsync(default, "SENTINEL", "FAILOVER", own.Topology.Options.ServiceName), "the failover begins");

        // For ten seconds, the client would accept the promoted replica without a newer epoch. Wait until that time has passed.
        await Task.Delay(TimeSpan.FromSeconds(12));
        await own[successor].ExecuteAsync(default, "ACL", "SETUSER", "default", "+get");

        await Eventually.TrueAsync(() => Node(successor).Equals(client.Shard.EndPoint), "the client uses the new primary");
    }

    [Fact]
    public async Task Paused_primary_is_abandoned_and_receives_no_commands_when_it_resumes()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, configure: o => o.ClientName = Name);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromSeconds(5), RetryTimeout = s_bound });
        await writer.EvaluateAsync(s_count, ["paused"], [], Durability.Replica, default);
        using var telemetry = new Telemetry();
        var before = await redis.Redis.CurrentPrimaryAsync();
        redis.Redis[before].Freeze();
        // This command is already in the suspended server's socket when the client switches to the new primary.
        var inFlight = Record.ExceptionAsync(() => client.Deployment.EvaluateAsync(s_count, ["paused:in-flight"], [])).AsTask();

        await Eventually.TrueAsync(() => !Node(before).Equals(client.Shard.EndPoint), "the client uses another node", s_bound);
        Assert.IsType<RedisOutcomeUnknownException>(await inFlight.WaitAsync(s_bound));
        await writer.EvaluateAsync(s_count, ["paused:after"], [], Durability.Replica, default);
        await Eventually.TrueAsync(() => telemetry.Values.Any(v => v.Name == "redis.failover.blackout.duration" && v.Value > 1),
            "the duration of the outage is recorded", s_bound);
        await Eventually.TrueAsync(() => telemetry.FailoversFrom($"{before.Address}").Any(s => s.Events.Any(e => e.Name == "sdown")
            && s.Events.Any(e => e.Name == "odown")), "the failover's span has ended", s_bound);

        await using var old = await TestClient.ConnectAsync(redis.Redis.Topology.ConnectionStringOf(before),
            configure: o => o.AbortOnConnectFail = false);
        redis.Redis[before].Thaw();
        await Eventually.TrueAsync(async () => (await old.Database.PingAsync()) > TimeSpan.Zero, "the old primary responds again");
        Assert.DoesNotContain(await ClientsAsync(old), name => name.StartsWith(Name, StringComparison.Ordinal));
        await writer.EvaluateAsync(s_count, ["paused:after"], [], Durability.Replica, default);
        Assert.Equal(2, (int)await client.Database.StringGetAsync("paused:after"));
        Assert.Equal(1, (int)await client.Database.StringGetAsync("paused"));
    }

    [Fact]
    public async Task Span_delayed_by_a_failover_is_tagged_and_linked_with_the_failover_span()
    {
        using var telemetry = new Telemetry();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = s_bound, RetryTimeout = s_bound });
        var script = RedisScript.Load<TestClient>("count", repeatable: true);
        using var request = new Activity("request").Start();
        await writer.EvaluateAsync(script, ["explained"], [], Durability.Replica, default);
        await client.Deployment.EvaluateAsync(script, ["explained"], []);
        Assert.All(telemetry.SpansOf(request), s => Assert.Empty(s.Events));
        var before = await redis.Redis.CurrentPrimaryAsync();
        // Suspends the server first, so that both commands start before the failover.
        redis.Redis[before].Freeze();
        var durable = writer.EvaluateAsync(script, ["explained"], [], Durability.Replica, default);
        var other = client.Deployment.EvaluateAsync(script, ["explained"], []);
        redis.Redis[before].Kill();
        await durable.WaitAsync(s_bound);
        await Task.WhenAny(other);

        var heldUp = telemetry.SpansOf(request).FindAll(s => s.Events.Any(e => e.Name == "redis.failover"));
        // On a busy machine, the failover can take longer than the other command waits.
        Assert.InRange(heldUp.Count, other.IsCompletedSuccessfully ? 2 : 1, 2);
        foreach (var tags in heldUp.Select(s => s.Events.Single(e => e.Name == "redis.failover").Tags)
            .Select(t => t.ToDictionary(t => t.Key, t => t.Value)))
        {
            Assert.Equal(before.Address.ToString(), tags["redis.failover.from"]);
            Assert.Equal(EndPointCollection.ToString(client.Shard.EndPoint), tags["redis.failover.to"]);
            Assert.Equal(false, tags["redis.failover.planned"]);
            Assert.True(tags["redis.failover.waited"] is > 0.1, $"{tags["redis.failover.waited"]}");
        }
        Activity? failover = null;
        await Eventually.TrueAsync(() => (failover = telemetry.FailoversFrom($"{before.Address}").FirstOrDefault()) is not null,
            "the failover is recorded as a span", s_bound);
        // The failover's span ends half a second after the first successful command, so it links only to commands that completed by then.
        Assert.NotEmpty(failover!.Links);
        Assert.All(failover.Links, link => Assert.Contains(heldUp, s => s.SpanId == link.Context.SpanId));
    }

    [Fact]
    public async Task Client_finds_the_primary_when_one_Sentinel_is_frozen_and_another_is_dead()
    {
        var (frozen, dead) = (redis.Redis.Topology.Sentinels[0], redis.Redis.Topology.Sentinels[1]);
        redis.Redis[frozen].Freeze();
        redis.Redis[dead].Kill();

        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await Eventually.TrueAsync(async () => await client.Database.PingAsync() > TimeSpan.Zero, "the client is connected");

        Assert.Equal(Node(await redis.Redis.CurrentPrimaryAsync()), client.Shard.EndPoint);
        await Eventually.TrueAsync(() => client.Shard.Follower!.HasQuorum() == false, "the last Sentinel reports that it has no quorum");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Connection_attempt_to_a_former_primary_is_abandoned()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString,
            configure: o => o.ConnectTimeout = 10 * (int)s_bound.TotalMilliseconds);
        await client.Database.PingAsync();
        var before = await redis.Redis.CurrentPrimaryAsync();
        redis.Redis[before].Freeze();

        await using var connection = await client.Shard.OpenDedicatedAsync("test", TimeSpan.FromSeconds(1), RedisPrimary.DefaultRetryTimeout,
            default)
            .WaitAsync(s_bound);

        Assert.NotEqual(Node(before), connection.Node);
        Assert.Equal(client.Shard.EndPoint, connection.Node);
    }

    /// <summary>Starts a failover, as an operator would.</summary>
    private async Task FailOverAsync()
    {
        await redis.Redis.WaitUntilCompleteAsync();
        var sentinel = redis.Redis.Topology.Sentinels[0];
        await using var connection = await ConnectionMultiplexer.ConnectAsync(redis.Redis.Topology.ConnectionStringOf(sentinel),
            o => o.CommandMap = CommandMap.Sentinel);
        await connection.GetServer(sentinel.Host, sentinel.Port).SentinelFailoverAsync(redis.Redis.Topology.Options.ServiceName);
    }

    private static async Task<string[]> ClientsAsync(TestClient server)
        => [.. ((string)(await server.Database.ExecuteAsync("CLIENT", "LIST"))!).Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(line => line.Split(' ').First(f => f.StartsWith("name=", StringComparison.Ordinal))[5..])];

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

    private static IPEndPoint Node(RedisNode node) => new(IPAddress.Parse(node.Host), node.Port);
}
