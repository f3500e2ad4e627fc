using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Tool;
using AspireRedis.Tool.Doctor.Reading;
using AspireRedis.Tool.Doctor.Rules;
using StackExchange.Redis;
using Xunit;

namespace AspireRedis.Topology.Tests.Doctor;

/// <summary>Causes one problem at a time. The <c>doctor</c> command must detect this problem, and no other.</summary>
public sealed class SentinelDeploymentTests(SentinelFixture fixture) : IClassFixture<SentinelFixture>, IAsyncLifetime
{
    private const string Service = "shop";

    // Tests cannot reproduce problems that require another machine, clock or kernel. Instead, these functions modify the data that was read
    // from a healthy deployment.
    private static readonly Dictionary<string, Func<Deployment, Deployment>> s_elsewhere = new()
    {
        ["version"] = d => Each(d, s => s with { Info = With(s.Info, "redis_version", "6.2.14") }),
        // All Valkey versions report Redis version 7.2.4, so this function changes the Valkey version.
        ["versions-differ"] = d => First(d, s => s with { Info = With(s.Info, "valkey_version", "8.1.2") }),
        ["clocks"] = d => First(d, s => s with { Clock = s.Clock + TimeSpan.FromSeconds(2) }),
        ["far-away"] = d => First(d, s => s with { IsLocal = false, IsEncrypted = true, RoundTrip = TimeSpan.FromMilliseconds(20) }),
        ["no-tls"] = d => First(d, s => s with { IsLocal = false }),
        ["one-machine"] = d => d with { Sentinels = [.. d.Sentinels.Select(s => s with { IsLocal = false, IsOpen = false })] },
        ["huge-pages"] = d => Each(d, s => s with { Machine = new Machine(true, 1, null) }),
        ["overcommit"] = d => Each(d, s => s with
        {
            Machine = new Machine(false, 0, null),
            Info = With(With(s.Info, "maxmemory", "0"), "used_memory", $"{s.Info.Number("total_system_memory") * 6 / 10}"),
        }),
        ["priority"] = d => d with { Servers = [d.Servers[0], WithPriority(d.Servers[1], "50"), d.Servers[2]] },
        ["former-primary"] = d => First(d, s => WithPriority(s, "100")),
        ["low-memory"] = d => First(d, s => s with { Machine = null, Info = With(s.Info, "used_memory", s.Info["maxmemory"]) }),
        ["disk-space"] = d => Each(d, s => s with { Machine = new Machine(false, 1, FreeDisk: 1000) }),
        ["few-sentinels"] = d => d with { Sentinels = [.. d.Sentinels.Take(2).Select(s => s with { Known = 2 })] },
        ["replica-behind"] = d => d with
        {
            Servers = [d.Servers[0], d.Servers[1] with { Info = With(d.Servers[1].Info, "master_link_status", "down") }, d.Servers[2]],
        },
    };

    private static Server WithPriority(Server server, string priority)
        => server with { Settings = With(server.Settings, "replica-priority", priority) };

    private LocalRedis Redis => fixture.Redis;

    public static TheoryData<string> Elsewhere => [.. s_elsewhere.Keys];

    public Task InitializeAsync() => Redis.UpdatePrioritiesAsync();

    public Task DisposeAsync() => Task.CompletedTask;

    [Fact]
    public async Task Doctor_tool_finds_no_problem_in_the_default_deployment()
    {
        var (exitCode, output, _) = await Examination.RunAsync([fixture.ConnectionString]);

        Assert.Contains("No problems found", output, StringComparison.Ordinal);
        Assert.Matches(@"^shop: 1 primary, 2 replicas, 3 Sentinels, (Redis|Valkey) \d", output);
        Assert.Equal(ExitCode.Success, exitCode);
    }

    [Theory]
    [InlineData("eviction", "maxmemory-policy", "volatile-lru")]
    [InlineData("no-maxmemory", "maxmemory", "0")]
    [InlineData("maxmemory-too-high", "maxmemory", "100000gb")]
    [InlineData("no-append-only-file", "appendonly", "no")]
    [InlineData("quick-restart", "appendfsync", "everysec")]
    [InlineData("", "appendfsync", "no")]
    [InlineData("min-replicas", "min-replicas-to-write", "2")]
    [InlineData("no-candidate", "replica-priority", "0")]
    [InlineData("small-backlog", "repl-backlog-size", "1mb")]
    [InlineData("slow-copy", "repl-diskless-sync-delay", "5")]
    [InlineData("replica-buffer", "client-output-buffer-limit", "replica 32mb 8mb 60")]
    [InlineData("subscriber-buffer", "client-output-buffer-limit", "pubsub 0 0 0")]
    [InlineData("idle-timeout", "timeout", "1000")]
    [InlineData("keep-alive", "tcp-keepalive", "0")]
    // Makes the server also listen on an address that this machine does not have. Other machines can therefore not connect to the server.
    [InlineData("no-password", "bind", "127.0.0.1 -198.51.100.1")]
    public async Task Doctor_tool_reports_a_wrong_server_setting(string ids, string setting, string value)
    {
        var before = (string)((object?[])(await Redis[Redis.Topology.Primary].ExecuteAsync(default, "CONFIG", "GET", setting))!)[1]!;
        await SetAsync(setting, value);
        try
        {
            Assert.Equal(ids.Split(' ', StringSplitOptions.RemoveEmptyEntries), await Examination.OfAsync(fixture.ConnectionString));
        }
        finally
        {
            await SetAsync(setting, before);
        }
    }

    [Theory]
    [InlineData("quorum", "quorum", "1", "2")]
    [InlineData("down-after", "down-after-milliseconds", "1500", "2000")]
    public async Task Doctor_tool_reports_a_wrong_Sentinel_setting(
        string id, string setting, string value, string before)
    {
        var sentinel = Redis[Redis.Topology.Sentinels[1]];
        await sentinel.ExecuteAsync(default, "SENTINEL", "SET", Service, setting, value);
        try
        {
            Assert.Equal([id], await Examination.OfAsync(fixture.ConnectionString));
        }
        finally
        {
            await sentinel.ExecuteAsync(default, "SENTINEL", "SET", Service, setting, before);
        }
    }

    [Theory]
    [MemberData(nameof(Elsewhere))]
    public async Task Doctor_tool_reports_runtime_problems_as_well_as_wrong_settings(string id)
    {
        var deployment = await Examination.ReadAsync(fixture.ConnectionString);

        Assert.Equal([id], Rule.Examine(s_elsewhere[id](deployment)).Select(f => f.Rule.Id));
    }

    [Fact]
    public async Task Doctor_tool_reports_a_service_user_with_too_many_or_too_few_permissions()
    {
        var primary = Redis[Redis.Topology.Primary];
        await using (await ConnectAsync("Orders"))
        {
            Assert.Equal(["unrestricted-service"], await Examination.OfAsync(fixture.ConnectionString));
        }

        await primary.ExecuteAsync(default, "ACL", "SETUSER", "orders", "on", ">secret", "~job:*", "+@all", "-@dangerous");
        await using (var orders = await ConnectAsync("Orders,user=orders,password=secret"))
        {
            await Assert.ThrowsAsync<RedisServerException>(() => orders.GetDatabase().StringSetAsync("order:1", "placed"));
            var (_, output, _) = await Examination.RunAsync([fixture.ConnectionString]);
            Assert.Contains("orders lacks ~order:1", output, StringComparison.Ordinal);
            Assert.Equal(["missing-permission"], await Examination.OfAsync(fixture.ConnectionString));
        }
        await primary.ExecuteAsync(default, "ACL", "DELUSER", "orders");
        await primary.ExecuteAsync(default, "ACL", "LOG", "RESET");

        Task<ConnectionMultiplexer> ConnectAsync(string name)
            => ConnectionMultiplexer.ConnectAsync(
                RedisConnectionString.Parse($"{Redis.Topology.ConnectionStringOf(primary.Node)},name={name}"));
    }

    [Fact]
    public async Task Doctor_tool_discovers_all_servers_from_any_one_of_them_without_Sentinels()
        => Assert.Equal(["no-sentinels"], await Examination.OfAsync(Redis.Topology.ConnectionStringOf(Redis.Topology.Replicas[0])));

    [Fact]
    public async Task Doctor_tool_changes_nothing_in_the_deployment()
    {
        var primary = Redis[Redis.Topology.Primary];
        await primary.ExecuteAsync(default, "CONFIG", "SET", "timeout", "1000");
        var before = await StateAsync();

        Assert.NotEmpty(await Examination.OfAsync(fixture.ConnectionString));

        Assert.Equal(before, await StateAsync());
        await primary.ExecuteAsync(default, "CONFIG", "SET", "timeout", "0");

        async Task<List<string?>> StateAsync()
        {
            var state = new List<string?>();
            foreach (var server in Redis.Topology.Servers.Select(s => Redis[s]))
            {
                // This counter increases with every write, even if a later write undoes it.
                state.Add(((string)(await server.ExecuteAsync(default, "INFO", "persistence"))!).Split("\r\n")
                    .Single(line => line.StartsWith("rdb_changes_since_last_save", StringComparison.Ordinal)));
                state.AddRange(((object?[])(await server.ExecuteAsync(default, "CONFIG", "GET", "*"))!).Select(value => value?.ToString()));
                state.AddRange(((object?[])(await server.ExecuteAsync(default, "ACL", "LIST"))!).Select(value => value?.ToString()));
            }
            string[] settings = ["config-epoch", "quorum", "down-after-milliseconds", "failover-timeout", "parallel-syncs"];
            foreach (var sentinel in Redis.Topology.Sentinels)
            {
                state.AddRange(((object?[])(await Redis[sentinel].ExecuteAsync(default, "SENTINEL", "MASTER", Service))!).Chunk(2)
                    .Where(field => settings.Contains((string)field[0]!)).Select(field => $"{field[0]} {field[1]}"));
            }
            return state;
        }
    }

    [Fact]
    public async Task Doctor_tool_reports_unreachable_nodes()
    {
        var (one, other) = (Redis[Redis.Topology.Sentinels[0]], Redis[Redis.Topology.Sentinels[1]]);
        one.Kill();
        Assert.Equal(["not-reached"], await Examination.OfAsync(fixture.ConnectionString));

        other.Kill();
        // The remaining Sentinel considers the others failed only after a timeout.
        await Eventually.HoldsAsync(async () => Assert.Equal(["no-failover", "not-reached"],
            await Examination.OfAsync(fixture.ConnectionString)), "doctor reports that the remaining Sentinel cannot start a failover");
        await one.StartAsync();
        await other.StartAsync();
        await Redis.WaitUntilCompleteAsync();
    }

    private async Task SetAsync(string setting, string value)
    {
        foreach (var server in Redis.Topology.Servers)
        {
            await Redis[server].ExecuteAsync(default, "CONFIG", "SET", setting, value);
        }
    }

    private static Deployment Each(Deployment deployment, Func<Server, Server> change)
        => deployment with { Servers = [.. deployment.Servers.Select(change)] };

    private static Deployment First(Deployment deployment, Func<Server, Server> change)
        => deployment with { Servers = [change(deployment.Servers[0]), .. deployment.Servers.Skip(1)] };

    private static NodeFields With(NodeFields info, string field, string value) => new([.. info.All, new(field, value)]);
}
