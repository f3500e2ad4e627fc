using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Tool;
using StackExchange.Redis;

namespace AspireRedis.Topology.Tests.Doctor;

/// <summary>Causes one problem at a time. The <c>doctor</c> command must detect this problem, and no other.</summary>
public sealed class SentinelDeploymentTests(SentinelFixture fixture) : IClassFixture<SentinelFixture>, IAsyncLifetime
{
    private const string Service = "shop";

    // Tests cannot reproduce problems that require another machine or version. Instead, these functions modify the data that was read
    // from a healthy deployment.
    private static readonly Dictionary<string, Func<DeploymentFacts, DeploymentFacts>> s_elsewhere = new()
    {
        ["version"] = d => WithInfo(d, "redis_version", "6.2.14"),
        ["no-tls"] = d => d with { Access = [d.Access[0] with { LacksTls = true }] },
        ["one-machine"] = d => d with
        {
            Sentinels = [d.Sentinels[0] with { Others = [("a", new DnsEndPoint("host", 1)), ("b", new DnsEndPoint("host", 2))] }],
        },
        ["priority"] = d => WithInfo(d, "slave_priority", "50"),
        ["low-memory"] = d => WithInfo(d, "maxmemory", "1000"),
        ["disk-space"] = d => d with { Servers = [.. d.Servers.Select(s => s with { FreeDisk = 1000 })] },
        ["replica-behind"] = d => WithInfo(d, "master_link_status", "down"),
    };

    private LocalRedis Redis => fixture.Redis;

    public static TheoryData<string> Elsewhere => [.. s_elsewhere.Keys];

    public async ValueTask InitializeAsync() => await Redis.UpdatePrioritiesAsync();

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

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
    [InlineData("no-append-only-file", "appendonly", "no")]
    [InlineData("no-fsync", "appendfsync", "everysec")]
    [InlineData("no-fsync", "appendfsync", "no")]
    [InlineData("min-replicas", "min-replicas-to-write", "2")]
    [InlineData("former-primary", "replica-priority", "100")]
    [InlineData("no-candidate", "replica-priority", "0")]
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
    [InlineData("few-sentinels", "quorum", "3", "2")]
    [InlineData("down-after", "down-after-milliseconds", "1500", "2000")]
    [InlineData("slow-failover", "down-after-milliseconds", "10000", "2000")]
    [InlineData("slow-failover", "failover-timeout", "180000", "5000")]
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

        Assert.Equal([id], ServerRule.BrokenBy(s_elsewhere[id](deployment.Facts)).Select(rule => rule.Id));
    }

    [Fact]
    public async Task Doctor_tool_reports_a_service_user_with_all_permissions()
    {
        var primary = Redis[Redis.Topology.Primary];
        await using (await ConnectAsync("Orders"))
        {
            Assert.Equal(["unrestricted-service"], await Examination.OfAsync(fixture.ConnectionString));
        }

        await primary.ExecuteAsync(default, "ACL", "SETUSER", "orders", "on", ">secret", "~job:*", "+@all", "-@dangerous");
        await using (await ConnectAsync("Orders,user=orders,password=secret"))
        {
            Assert.Empty(await Examination.OfAsync(fixture.ConnectionString));
        }
        await primary.ExecuteAsync(default, "ACL", "DELUSER", "orders");

        Task<ConnectionMultiplexer> ConnectAsync(string name)
            => ConnectionMultiplexer.ConnectAsync(
                RedisConnectionString.Parse($"{Redis.Topology.ConnectionStringOf(primary.Node)},name={name}"));
    }

    [Fact]
    public async Task Doctor_tool_discovers_all_servers_from_any_one_of_them_without_Sentinels()
    {
        var deployment = await Examination.ReadAsync(Redis.Topology.ConnectionStringOf(Redis.Topology.Replicas[0]));

        Assert.StartsWith("1 primary, 2 replicas without Sentinels", deployment.Describe(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Doctor_tool_changes_nothing_in_the_deployment()
    {
        var primary = Redis[Redis.Topology.Primary];
        await primary.ExecuteAsync(default, "CONFIG", "SET", "maxmemory-policy", "volatile-lru");
        var before = await StateAsync();

        Assert.NotEmpty(await Examination.OfAsync(fixture.ConnectionString));

        Assert.Equal(before, await StateAsync());
        await primary.ExecuteAsync(default, "CONFIG", "SET", "maxmemory-policy", "noeviction");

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

    /// <summary>Changes a field in the <c>INFO</c> of the last replica.</summary>
    private static DeploymentFacts WithInfo(DeploymentFacts facts, string field, string value)
    {
        var replica = facts.Servers[^1];
        var info = new NodeFields([.. replica.Info.All, new(field, value)]);
        var changed = new ServerReading(EndPointCollection.TryParse(replica.Node), info, before: null, replica.At);
        return facts with { Servers = [.. facts.Servers.SkipLast(1), changed] };
    }
}
