using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

/// <summary>Tests the rule that commits go only to a server that keeps them.</summary>
public sealed class ServerReleaseTests : ReleaseHosts
{
    private const string FileSetting = "Redis:Health:RequireAppendOnlyFile";

    private static readonly RedisTopologyOptions s_safe = new() { Replicas = 0, Sentinels = 0 };
    private static readonly RedisTopologyOptions s_withoutFile = s_safe with { Persistence = RedisPersistence.Rdb };

    [Fact]
    public async Task Service_that_declares_data_or_work_does_not_start_without_a_file()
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
            Assert.Contains(AdviceOf("no-append-only-file"), await RefuseAsync(1, declare), StringComparison.Ordinal);
        }

        Assert.Equal(0L, await servers.Server.ExecuteAsync(default, "DBSIZE"));
    }

    [Theory]
    [InlineData(FileSetting, "Redis:AllowEviction")]
    [InlineData("Redis:redis:Health:RequireAppendOnlyFile", "Redis:redis:AllowEviction")]
    public async Task Waiver_also_works_without_the_package_for_web_hosts(string key, string evictionKey)
    {
        await using var servers = await StartServersAsync(s_withoutFile);
        await servers.Server.ExecuteAsync(default, "CONFIG", "SET", "maxmemory-policy", "volatile-lru");
        var builder = TestHost.CreateBuilder(ConnectionString);
        builder.Configuration[key] = "false";
        builder.Configuration[evictionKey] = "true";
        DeclareRecord(builder.Services.AddRedisCoordinationCore().NamedAfterHost());
        using var host = builder.Build();

        await host.StartAsync();
        await CreditAsync(host.Store());

        Assert.Equal(new Account(1), await host.Store().GetAsync<Account>("ann"));
        await host.StopAsync();
    }

    [Theory]
    [InlineData("allkeys-lru", "64mb", true)]
    [InlineData("volatile-lru", "64mb", true)]
    [InlineData("allkeys-lru", "0", false)]
    [InlineData("noeviction", "64mb", false)]
    public async Task Server_that_can_evict_keys_is_refused_unless_that_is_allowed(string policy, string limit, bool isRefused)
    {
        await using var servers = await StartServersAsync(s_withoutFile with { ServerSettings = [$"maxmemory {limit}"] });
        await servers.Server.ExecuteAsync(default, "CONFIG", "SET", "maxmemory-policy", policy);
        Settings[FileSetting] = "false";

        var refusal = await Record.ExceptionAsync(() => RunAsync(1, DeclareRecord, host => CreditAsync(host.Store())));
        Settings["Redis:AllowEviction"] = "true";
        await RunAsync(2, DeclareRecord, host => CreditAsync(host.Store()));

        Assert.Equal(isRefused ? typeof(ReleaseRefusedException) : null, refusal?.GetType());
        Assert.Empty(Warnings);
    }

    [Fact]
    public async Task Other_service_uses_locks_but_commits_only_once_the_server_keeps_them()
    {
        await using var servers = await StartServersAsync(s_withoutFile);
        await RunAsync(1);

        var restarted = await DeployAsync(1);

        var refusal = await Assert.ThrowsAsync<ReleaseRefusedException>(() => CreditAsync(restarted.Store()));
        Assert.Contains(AdviceOf("no-append-only-file"), refusal.Message, StringComparison.Ordinal);
        await Assert.ThrowsAsync<ReleaseRefusedException>(() => PublishAsync(restarted, 1));
        Assert.Null(await restarted.Store().TransactAsync(tx => tx.GetAsync<Account>("ann")));
        await using (var lease = await restarted.Services.GetRequiredService<ILeaseProvider>().AcquireAsync("stock"))
        {
            Assert.True(lease.IsHeld);
        }

        await servers.Server.ExecuteAsync(default, "CONFIG", "SET", "appendonly", "yes", "appendfsync", "always");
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

    [Theory]
    [InlineData("appendonly", "no", "no-append-only-file")]
    [InlineData("appendfsync", "everysec", "no-fsync")]
    [InlineData("appendfsync", "no", "no-fsync")]
    [InlineData("no-appendfsync-on-rewrite", "yes", "no-fsync")]
    [InlineData("maxmemory-policy", "volatile-ttl", "eviction")]
    public async Task Unsafe_setting_refuses_only_a_new_release_and_Development_warns(string setting, string value, string rule)
    {
        await using var servers = await StartServersAsync(s_safe);
        await RunAsync(1, DeclareRecord);
        await RunAsync(2, DeclareRecord);
        await servers.Server.ExecuteAsync(default, "CONFIG", "SET", setting, value);

        await RunAsync(2, DeclareRecord, host => CreditAsync(host.Store()));
        await RunAsync(1, DeclareRecord, host => CreditAsync(host.Store()));
        var difference = await RefuseAsync(3, DeclareRecord);
        EnvironmentName = Environments.Development;
        await RunAsync(3, DeclareRecord, host => CreditAsync(host.Store()));

        Assert.Contains(AdviceOf(rule), difference, StringComparison.Ordinal);
        Assert.Equal([difference, difference, $"The release check only warns. {difference}"], Warnings);
    }

    [Theory]
    [InlineData(0, RedisPersistence.Rdb)]
    [InlineData(3, RedisPersistence.AofNoFsync)]
    public async Task Replica_does_not_excuse_a_server_that_can_lose_commits_in_a_restart(int sentinels, RedisPersistence persistence)
    {
        await using var servers = await StartServersAsync(new() { Replicas = 1, Sentinels = sentinels, Persistence = persistence });
        Settings["Redis:Durability"] = "Replica";

        var difference = await RefuseAsync(1, DeclareRecord);
        Settings[FileSetting] = "false";
        await RunAsync(1, DeclareRecord, host => CreditAsync(host.Store()));

        Assert.Contains(FileSetting, difference, StringComparison.Ordinal);
        Assert.Empty(Warnings);
    }

    [Theory]
    [InlineData("EVAL", 0)]
    [InlineData("EVALSHA", 0)]
    [InlineData("XADD", 3)]
    public async Task Server_without_a_necessary_command_is_refused_even_if_the_service_declares_nothing(string command, int sentinels)
    {
        var options = s_safe with { Replicas = Math.Min(sentinels, 1), Sentinels = sentinels };
        await using var servers = await StartServersAsync(options with { ServerSettings = [$"rename-command {command} hidden"] });

        Assert.Contains($" {command}.", await RefuseAsync(1), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Server_without_SCAN_is_refused_at_each_start_of_a_service_that_needs_it()
    {
        await using var servers = await StartServersAsync(s_safe with { ServerSettings = ["rename-command SCAN hidden"] });
        await RunAsync(1, DeclareRecord, host => CreditAsync(host.Store()));
        EnvironmentName = Environments.Development;
        await RunAsync(2, redis => AddBoxes(redis, version: 2));
        EnvironmentName = Environments.Production;

        var difference = await RefuseAsync(2, redis => AddBoxes(redis, version: 2));

        Assert.Contains(" SCAN.", difference, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Redis_user_that_only_locks_starts_without_a_warning_or_a_denied_command()
    {
        await using var servers = await StartServersAsync(s_safe);
        ConnectionString = $"{servers.ConnectionString},{await servers.Redis.AddUserAsync(new RedisAccessRules("cinema").Locks("stock"))}";

        await RunAsync(1, workAsync: LockAsync);
        await RunAsync(1, workAsync: LockAsync);

        Assert.Empty(Warnings);
        var denied = (object?[])(await servers.Server.ExecuteAsync(default, "ACL", "LOG"))!;
        string[] probes = ["eval", "evalsha", "xadd", "scan", "hvals", "hset"];
        Assert.Empty(denied.SelectMany(entry => (object?[])entry!).Select(field => $"{field}").Intersect(probes));

        static async Task LockAsync(IHost host)
        {
            await using var lease = await host.Services.GetRequiredService<ILeaseProvider>().AcquireAsync("stock");
            Assert.True(lease.IsHeld);
        }
    }

    [ProgramFact(RequiredProgram.Python)]
    public async Task Managed_service_that_hides_its_limit_and_always_lists_a_replica_is_refused_with_its_defaults()
    {
        await using var redis = await ManagedRedis.StartAsync("amr-enterprise");
        ConnectionString = redis.ConnectionString;

        var refusal = await Assert.ThrowsAsync<ReleaseRefusedException>(() => DeployAsync(1, DeclareRecord));

        Assert.Collection(
            refusal.Differences,
            text => Assert.Contains(AdviceOf("no-append-only-file"), text, StringComparison.Ordinal),
            text => Assert.Contains("volatile-lru", text, StringComparison.Ordinal));
    }

    [ProgramTheory(RequiredProgram.Python)]
    [InlineData("elasticache", false)]
    [InlineData("amr-enterprise", true)]
    [InlineData("upstash", true)]
    public async Task Managed_service_with_the_settings_of_the_guide_accepts_commits(string profile, bool needsNoWaiver)
    {
        await using var redis = await ManagedRedis.StartAsync($"{profile}:configured");
        ConnectionString = redis.ConnectionString;
        Settings[FileSetting] = $"{needsNoWaiver}";

        await RunAsync(1, DeclareRecord, host => CreditAsync(host.Store()));

        Assert.Empty(Warnings);
    }

    [ProgramTheory(RequiredProgram.Python)]
    [Trait("Speed", "Long")]
    [InlineData("elasticache-cluster", false)]
    [InlineData("elasticache-serverless", true)]
    [InlineData("memorystore", false)]
    [InlineData("heroku", false)]
    [InlineData("amr-oss", true)]
    [InlineData("amr-nonclustered", true)]
    [InlineData("redis-cloud-essentials", true)]
    public Task Other_managed_service_with_the_settings_of_the_guide_accepts_commits(string profile, bool needsNoWaiver)
        => Managed_service_with_the_settings_of_the_guide_accepts_commits(profile, needsNoWaiver);

    private static string AdviceOf(string rule) => ServerRule.All.Single(known => known.Id == rule).Advice;

    private static void DeclareRecord(RedisCoordinationBuilder redis) => redis.Record<Account>(record => record.Name("account"));

    private async Task<OwnServers> StartServersAsync(RedisTopologyOptions options)
    {
        var servers = await OwnServers.StartAsync(options);
        ConnectionString = servers.ConnectionString;
        return servers;
    }
}
