using AspireRedis.Coordination.Connection;
using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

/// <summary>Tests when the release check runs, and what an instance may do before and after its verdict.</summary>
public sealed class AdmissionTests : ReleaseHosts
{
    private static readonly UniqueIndex<Member, string> s_email = new("email", member => member.Email);
    private static readonly OrderedIndex<Box> s_boxes = new("all");

    [Fact]
    public async Task Refused_instance_lists_each_difference_and_neither_writes_nor_starts_a_service()
    {
        await using var servers = await StartWithFirstBuildAsync();
        var writes = await CountWritesAsync(servers);
        var earlier = new Witness();

        var refusal = await Assert.ThrowsAsync<ReleaseRefusedException>(() => DeployAsync(2, redis =>
        {
            redis.Services.Insert(0, ServiceDescriptor.Singleton<IHostedService>(earlier));
            AddWork(redis, "credits");
        }));

        Assert.Equal(2, refusal.Differences.Count);
        Assert.All(refusal.Differences, difference => Assert.Contains(difference, refusal.Message, StringComparison.Ordinal));
        Assert.Equal(writes, await CountWritesAsync(servers));
        Assert.False(earlier.HasStarted);
    }

    [Theory]
    [InlineData("Development", null, true)]
    [InlineData("Development", "false", false)]
    [InlineData("Production", "true", true)]
    public async Task Development_or_one_setting_turns_a_refusal_into_a_warning(string environment, string? setting, bool starts)
    {
        await using var servers = await StartWithFirstBuildAsync();
        EnvironmentName = environment;
        if (setting is not null)
        {
            Settings["Redis:ReleaseCheckOnlyWarns"] = setting;
        }

        var refusal = await Record.ExceptionAsync(() => RunAsync(2));

        Assert.Equal(starts ? null : typeof(ReleaseRefusedException), refusal?.GetType());
        Assert.Equal(starts ? 1 : 0, Warnings.Count(text => text.Contains("redis.Removed(\"hall-seat\")", StringComparison.Ordinal)));
    }

    [Fact]
    public async Task Bad_release_that_starts_during_an_outage_writes_nothing_and_stops_its_host()
    {
        await using var servers = await StartWithFirstBuildAsync();
        await servers.Server.StopAsync();
        var host = await DeployAsync(2, redis => AddWork(redis, "credits"));
        Assert.Equal(HealthStatus.Unhealthy, (await ReadinessOfAsync(host)).Status);

        var crediting = CreditAsync(host.Store());
        await servers.Server.StartAsync();
        var writes = await CountWritesAsync(servers);

        var stopping = host.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        await Eventually.TrueAsync(() => stopping.IsCancellationRequested, "the host stops");
        Assert.Equal(1, Environment.ExitCode);
        Environment.ExitCode = 0;
        Assert.Equal(HealthStatus.Unhealthy, (await ReadinessOfAsync(host)).Status);
        await Assert.ThrowsAsync<RedisUnavailableException>(() => crediting);
        await host.StopAsync();
        Assert.Equal(writes, await CountWritesAsync(servers));
        Assert.Contains(Log.Lines, line => line.Exception is ReleaseRefusedException);
    }

    [Fact]
    public async Task Good_release_that_starts_during_an_outage_works_after_it()
    {
        await using var servers = await StartWithFirstBuildAsync();
        await servers.Server.StopAsync();
        var host = await DeployAsync(2, redis => AddWork(redis.Removed("hall-seat"), "billing"));

        await servers.Server.StartAsync();

        await Eventually.HoldsAsync(() => PublishAsync(host, 3), "the instance is admitted");
        await UntilCountedAsync(host, "billing", 3);
        Assert.NotEqual(HealthStatus.Unhealthy, (await ReadinessOfAsync(host)).Status);
        await host.StopAsync();
    }

    [Fact]
    public async Task Call_waits_for_a_slow_check_that_has_begun_after_the_start_of_the_host()
    {
        await using var servers = await StartWithFirstBuildAsync();
        await servers.Server.StopAsync();
        TaskCompletionSource hasBegun = new();
        var slow = new Comparison("the table", async token =>
        {
            hasBegun.TrySetResult();
            await Task.Delay(RedisPrimary.DefaultRetryTimeout + TimeSpan.FromSeconds(1), token);
            return [];
        });
        var host = await DeployAsync(2, redis => AddHalls(redis).Configure(options => options.Release.Comparisons.Add(_ => slow)));
        await servers.Server.StartAsync();
        await hasBegun.Task.WaitAsync(Eventually.DefaultBound);

        var seat = await host.Store().GetAsync<HallSeat>("A1");

        Assert.Equal("ann", seat?.Holder);
        await host.StopAsync();
    }

    [Theory]
    [InlineData(UserKeys.Reporters, "the earlier releases")]
    [InlineData("{default}", "the records 'account'")]
    public async Task Comparison_whose_shard_is_down_is_skipped_and_logged(string key, string skipped)
    {
        var options = ClusterFixture.QuickOptions with { ReplicasPerPrimary = 0 };
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(options));
        ConnectionString = cluster.ConnectionString;
        await RunAsync(1, workAsync: host => CreditAsync(host.Store()));
        cluster[await cluster.PrimaryOfAsync(KeySlot.Of(key))].Kill();

        var next = await DeployAsync(2);

        Assert.True(next.Services.GetRequiredService<RedisDeployment>().Admission.IsGranted);
        Assert.Contains(Warnings, text => text.StartsWith($"The release check has skipped {skipped}", StringComparison.Ordinal));
        await next.StopAsync();
    }

    [Fact]
    public async Task Redis_user_is_checked_and_a_comparison_without_its_permission_is_skipped()
    {
        await using var servers = await OwnServers.StartAsync();
        var rules = new RedisAccessRules("cinema").Records("hall-seat", "member");
        ConnectionString = $"{servers.ConnectionString},{await servers.Redis.AddUserAsync(rules)}";
        await RunAsync(1, redis => Declare(AddHalls(redis)), async host =>
        {
            await HoldHallSeatAsync(host);
            await host.Store().WriteAsync(tx => tx.Set("ann", new Member("ann@example.com")));
        });

        await RefuseAsync(2, Declare);
        await RunAsync(3, redis => Declare(redis.Removed("hall-seat")));

        Assert.Empty(Warnings);
        Assert.Contains(Log.Of(CheckCategory), text => text.Contains("Add ListsKeys()", StringComparison.Ordinal));

        static void Declare(RedisCoordinationBuilder redis)
            => redis.Record<Member>(record => record.Index(s_email)).Record<Box>(box => box.Index(s_boxes));
    }

    [Fact]
    public async Task Builds_start_after_a_failover_and_after_the_restore_of_older_facts()
    {
        await using var servers = await OwnServers.StartAsync(new());
        ConnectionString = servers.ConnectionString;
        var key = new UserKeys("default").GroupsOf("releases:Cinema");
        await RunAsync(1, redis => AddWork(redis, "billing"), host => CreditAsync(host.Store()));
        await servers.Server.ExecuteAsync(default, "COPY", key, "backup");
        await RunAsync(2, Second, host => SendAsync(host, "a"));
        await servers.Server.ExecuteAsync(default, "RENAME", "backup", key);
        await RunAsync(2, Second, host => CreditAsync(host.Store()));

        servers.Server.Kill();

        foreach (var build in new[] { 2, 3 })
        {
            await RunAsync(build, Second, host => Eventually.HoldsAsync(() => SendAsync(host, $"{Guid.NewGuid()}"), "the build writes"));
        }

        Assert.Empty(Warnings);

        static void Second(RedisCoordinationBuilder redis) => AddWork(AddBoxes(redis).AddHandler<Credited, Counting>("audit"), "billing");
    }

    [Fact]
    public async Task Facts_are_a_stored_format_and_keep_only_the_latest_builds()
    {
        await using var servers = await StartWithFirstBuildAsync();
        var key = new UserKeys("default").GroupsOf("releases:Cinema");
        var facts = (object?[])(await servers.Server.ExecuteAsync(default, "HKEYS", key))!;

        for (var build = 2; build < 24; build++)
        {
            await RunAsync(build, redis => redis.Removed("hall-seat").Removed("billing"));
        }

        string[] expected =
        [
            "build\t1",
            $"group\tbilling\t{typeof(Counting).FullName}, Coordination.Tests\tevents%3Acredited",
            "job\treport\t\t",
            "read\tEvent%7Bcredited%7Bevents%3Acredited",
            "read\tRecord%7Bhall-seat%7B",
            $"record\thall-seat\t{typeof(HallSeat).FullName}, Coordination.Tests\t%7Bdeclared%7D",
            "together\t\t\ta21331a824748341",
            "written\tRecord%7Bhall-seat%7B\t1\tc82e25d02dce8bd2",
        ];
        Assert.Equal(expected, facts.Select(fact => $"{fact}").Order(StringComparer.Ordinal));
        var later = (object?[])(await servers.Server.ExecuteAsync(default, "HKEYS", key))!;
        var builds = Enumerable.Range(3, 21).Select(build => $"build\t{build}");
        string[] kept = [.. builds, "job\treport\t\t", expected[3], "removal\tbilling\tgroup\t", expected[6]];
        Assert.Equivalent(kept, later.Select(fact => $"{fact}"), strict: true);
    }

    private static void AddWork(RedisCoordinationBuilder redis, string group) => redis
        .AddHandler<Credited, Counting>(group, options => options.StartAt = StartPosition.End)
        .AddRecurringJob<Handler>("report", "0 0 29 2 *");

    private static async Task<string> CountWritesAsync(OwnServers servers)
    {
        var info = $"{await servers.Server.ExecuteAsync(default, "INFO", "persistence")}";
        return Array.Find(info.Split('\n'), line => line.StartsWith("rdb_changes_since_last_save", StringComparison.Ordinal))!;
    }

    private async Task<OwnServers> StartWithFirstBuildAsync()
    {
        var servers = await OwnServers.StartAsync();
        ConnectionString = servers.ConnectionString;
        await RunAsync(1, redis => AddWork(AddHalls(redis), "billing"), HoldHallSeatAsync);
        return servers;
    }

    private sealed class Witness : IHostedService
    {
        public bool HasStarted { get; private set; }

        public Task StartAsync(CancellationToken cancellationToken)
        {
            HasStarted = true;
            return Task.CompletedTask;
        }

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
