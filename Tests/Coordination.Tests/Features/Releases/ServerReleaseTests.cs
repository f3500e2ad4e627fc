using AspireRedis.Coordination.Connection;
using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

/// <summary>Tests the rule that commits go only to a server that keeps them.</summary>
public sealed class ServerReleaseTests : ReleaseHosts
{
    private static readonly RedisTopologyOptions s_withoutFile = new() { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.Rdb };

    [Fact]
    public async Task Service_that_declares_data_or_work_does_not_start_without_a_file_or_a_replica()
    {
        await using var servers = await StartServersAsync(s_withoutFile);
        Action<RedisCoordinationBuilder>[] declarations =
        [
            DeclareRecord,
            redis => redis.AddHandler<Credited, Counting>("billing"),
            redis => redis.AddRecurringJob<Handler>("report", "0 0 29 2 *"),
        ];

        foreach (var declare in declarations)
        {
            Assert.Contains("neither an append-only file nor a replica", await RefuseAsync(1, declare), StringComparison.Ordinal);
        }

        Assert.Equal(0L, await servers.Server.ExecuteAsync(default, "DBSIZE"));
    }

    [Theory]
    [InlineData("Redis:Health:RequireAppendOnlyFile")]
    [InlineData("Redis:redis:Health:RequireAppendOnlyFile")]
    public async Task Waiver_also_works_without_the_package_for_web_hosts(string key)
    {
        await using var servers = await StartServersAsync(s_withoutFile);
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration["ConnectionStrings:redis"] = ConnectionString;
        builder.Configuration[key] = "false";
        DeclareRecord(builder.Services.AddRedisCoordinationCore().NamedAfterHost());
        using var host = builder.Build();

        await host.StartAsync();
        await CreditAsync(host.Store());

        Assert.Equal(new Account(1), await host.Store().GetAsync<Account>("ann"));
        await host.StopAsync();
    }

    [Theory]
    [InlineData("allkeys-lru", "64mb", true)]
    [InlineData("allkeys-lru", "0", false)]
    [InlineData("volatile-lru", "64mb", false)]
    public async Task Server_that_evicts_any_key_is_refused_despite_the_waiver(string policy, string limit, bool isRefused)
    {
        await using var servers = await StartServersAsync(s_withoutFile with { ServerSettings = [$"maxmemory {limit}"] });
        await servers.Server.ExecuteAsync(default, "CONFIG", "SET", "maxmemory-policy", policy);
        Settings["Redis:Health:RequireAppendOnlyFile"] = "false";

        var refusal = await Record.ExceptionAsync(() => RunAsync(1, DeclareRecord, host => CreditAsync(host.Store())));

        Assert.Equal(isRefused ? typeof(ReleaseRefusedException) : null, refusal?.GetType());
    }

    [Fact]
    public async Task Other_service_uses_locks_but_commits_only_once_the_server_keeps_them()
    {
        await using var servers = await StartServersAsync(s_withoutFile);
        await RunAsync(1);

        var restarted = await DeployAsync(1);

        var refusal = await Assert.ThrowsAsync<ReleaseRefusedException>(() => CreditAsync(restarted.Store()));
        Assert.Contains("Set appendonly to yes", refusal.Message, StringComparison.Ordinal);
        await Assert.ThrowsAsync<ReleaseRefusedException>(() => PublishAsync(restarted, 1));
        Assert.Null(await restarted.Store().TransactAsync(tx => tx.GetAsync<Account>("ann")));
        await using (var lease = await restarted.Services.GetRequiredService<ILeaseProvider>().AcquireAsync("stock"))
        {
            Assert.True(lease.IsHeld);
        }

        await servers.Server.ExecuteAsync(default, "CONFIG", "SET", "appendonly", "yes");
        await Eventually.HoldsAsync(() => CreditAsync(restarted.Store()), "the service commits");
        await restarted.StopAsync();
    }

    [Fact]
    public async Task Commit_that_waits_for_the_first_connection_is_refused_too()
    {
        await using var servers = await StartServersAsync(s_withoutFile);
        servers.Server.Kill();
        var host = await DeployAsync(1);

        await servers.Server.StartAsync();

        Exception? failure = null;
        await Eventually.TrueAsync(
            async () =>
            {
                failure = await Record.ExceptionAsync(() => PublishAsync(host, 1));
                return failure is not RedisUnavailableException;
            },
            "the outage has ended");
        Assert.IsType<ReleaseRefusedException>(failure);
        await host.StopAsync();
    }

    [Fact]
    public async Task Admitted_build_restarts_on_a_server_that_has_lost_its_file_and_Development_warns()
    {
        await using var servers = await StartServersAsync(s_withoutFile with { Persistence = RedisPersistence.AofEverySecond });
        await RunAsync(1, DeclareRecord);
        await servers.Server.ExecuteAsync(default, "CONFIG", "SET", "appendonly", "no");

        await RunAsync(1, DeclareRecord, host => CreditAsync(host.Store()));
        await RefuseAsync(2, DeclareRecord);
        EnvironmentName = Environments.Development;
        await RunAsync(2, DeclareRecord, host => CreditAsync(host.Store()));

        Assert.Contains("neither an append-only file nor a replica", Assert.Single(Warnings), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(0, null, null)]
    [InlineData(0, "Redis:Durability", "Replica")]
    [InlineData(0, "Redis:DurableWriter:Replicas", "2")]
    [InlineData(3, "Redis:Durability", "Memory")]
    public async Task Replica_counts_and_even_while_it_is_down_if_Sentinel_or_a_setting_names_it(int sentinels, string? key, string? value)
    {
        await using var servers = await StartServersAsync(s_withoutFile with { Replicas = 1, Sentinels = sentinels });
        ConnectionString = sentinels > 0 ? ConnectionString : await servers.Redis.DirectConnectionStringAsync();
        if (key is not null)
        {
            Settings[key] = value!;
            await KillReplicaAsync(servers.Server, servers.Redis[servers.Redis.Topology.Replicas[0]]);
        }

        await RunAsync(1, DeclareRecord);

        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task Replica_that_the_cluster_names_counts_while_it_is_down()
    {
        var options = ClusterFixture.QuickOptions with { Persistence = RedisPersistence.Rdb };
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(options));
        ConnectionString = cluster.ConnectionString;
        var primary = await cluster.PrimaryOfAsync(KeySlot.Of("{default}"));
        var replica = cluster.Topology.Nodes.Single(
            node => node != primary && RedisClusterTopology.ShardOf(node) == RedisClusterTopology.ShardOf(primary));
        await KillReplicaAsync(cluster[primary], cluster[replica]);

        await RunAsync(1, DeclareRecord);

        Assert.Empty(Warnings);
    }

    [ProgramTheory(RequiredProgram.Python)]
    [InlineData("elasticache")]
    [InlineData("elasticache-serverless")]
    [InlineData("amr-enterprise")]
    [InlineData("upstash")]
    public async Task Managed_service_with_a_replica_or_with_hidden_facts_accepts_commits(string profile)
    {
        await using var redis = await ManagedRedis.StartAsync(profile);
        ConnectionString = redis.ConnectionString;

        await RunAsync(1, DeclareRecord, host => CreditAsync(host.Store()));

        Assert.Empty(Warnings);
    }

    private static void DeclareRecord(RedisCoordinationBuilder redis) => redis.Record<Account>(record => record.Name("account"));

    private static Task KillReplicaAsync(RedisProcess primary, RedisProcess replica)
    {
        replica.Kill();
        return Eventually.HoldsAsync(
            async () => Assert.Contains("connected_slaves:0", $"{await primary.ExecuteAsync(default, "INFO")}", StringComparison.Ordinal),
            "the primary has no replica");
    }

    private async Task<OwnServers> StartServersAsync(RedisTopologyOptions options)
    {
        var servers = await OwnServers.StartAsync(options);
        ConnectionString = servers.ConnectionString;
        return servers;
    }
}
