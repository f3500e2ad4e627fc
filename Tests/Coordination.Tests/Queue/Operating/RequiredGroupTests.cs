using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Hosting.Internal;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

/// <summary>Tests the groups that a publisher creates for services that have never started.</summary>
public sealed class RequiredGroupTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private const string Stream = "events:credited";
    private const string Key = $"{Stream}:{{default}}";
    private const string Group = "mailers";
    private const int OldEntries = 300;

    private readonly FakeTimeProvider _clock = new(DateTimeOffset.UtcNow);

    [Fact]
    public async Task Trimming_keeps_the_events_of_a_group_that_has_never_started()
    {
        // Redis trims only whole blocks of up to 100 entries.
        const int Count = 300;
        await using var servers = await OwnServers.StartAsync();
        var user = await servers.Redis.AddUserAsync(new RedisAccessRules("shop").Publishes(Stream));
        await using var publisher = await TestHost.StartAsync($"{servers.ConnectionString},{user}", Require);
        await UntilGroupExistsAsync(publisher);
        await Task.WhenAll(Enumerable.Range(0, Count).Select(_ => publisher.Events.PublishAsync(new Credited("ann"))));

        var removed = await new StreamTrimmer(publisher.Get<RedisDeployment>()).TrimAsync(Key, retentionPeriod: TimeSpan.Zero);

        Assert.Equal(0, removed);
        Assert.True(await DescribeAsync(publisher) is { Lag: Count, IsExternal: false });
        await publisher.UntilHealthAsync("consumers", HealthStatus.Healthy);
        Assert.Empty(FailuresOf(publisher));
    }

    [Fact]
    public async Task Publisher_that_cannot_create_the_group_warns_and_allows_no_trimming()
    {
        await using var servers = await OwnServers.StartAsync();
        var rules = new RedisAccessRules("shop").Publishes(Stream);
        var user = await servers.Redis.AddUserAsync(rules, word => word == "+xgroup|create" ? "+ping" : word);
        var connectionString = $"{servers.ConnectionString},{user}";

        await using var publisher = await TestHost.StartAsync(connectionString, Require);
        await Eventually.TrueAsync(() => FailuresOf(publisher).Count >= 2, "both the setup and the first trimming have failed");
        await AddOldEntriesAsync(servers);
        await RunOtherPublisherAsync(servers, connectionString);

        Assert.Equal(OldEntries, (long?)await servers.Server.ExecuteAsync(default, "XLEN", Key));
    }

    [Fact]
    public async Task Other_service_creates_a_lost_group_instead_of_removing_its_events()
    {
        await using var servers = await OwnServers.StartAsync();
        await RequireAndDeleteGroupAsync(servers);
        await AddOldEntriesAsync(servers);
        await RunOtherPublisherAsync(servers, servers.ConnectionString);

        await using var observer = await TestHost.StartAsync(servers.ConnectionString);
        Assert.Equal(OldEntries, await observer.Database.StreamLengthAsync(Key));
        var group = Assert.Single(await observer.Database.StreamGroupInfoAsync(Key));
        Assert.Equal((Group, "0-0"), (group.Name, group.LastDeliveredId));
    }

    [Fact]
    public async Task Deleted_group_stays_deleted_after_the_publisher_has_removed_its_name()
    {
        await using var servers = await OwnServers.StartAsync();
        await RequireAndDeleteGroupAsync(servers);
        await AddOldEntriesAsync(servers);
        await using var nextVersion = await TestHost.StartAsync(
            servers.ConnectionString,
            redis => AsPublisher(redis).ConfigureEvent<Credited>(events => events.RetentionPeriod = TimeSpan.FromHours(1)));

        await Eventually.TrueAsync(async () => await nextVersion.Database.StreamLengthAsync(Key) == 0, "the stream is trimmed");
        Assert.Empty(await nextVersion.Database.StreamGroupInfoAsync(Key));
    }

    [Fact]
    public async Task Group_is_created_in_each_partition_of_a_cluster_before_the_first_event()
    {
        await using var publisher = await TestHost.StartAsync(cluster.ConnectionString, redis =>
        {
            redis.Partition("accounts", 8).Event<Credited>(credited => credited.AccountId);
            Require(redis);
        });

        var keys = Enumerable.Range(0, 8).Select(number => $"{Stream}:{{accounts:{number}}}");
        foreach (var key in keys)
        {
            await Eventually.TrueAsync(() => publisher.Database.KeyExistsAsync(key), $"{key} exists");
            var group = Assert.Single(await publisher.Database.StreamGroupInfoAsync(key));
            Assert.Equal((Group, "0-0"), (group.Name, group.LastDeliveredId));
        }
    }

    [Fact]
    public async Task Group_is_created_when_Redis_returns_after_the_start()
    {
        await using var servers = await OwnServers.StartAsync();
        await servers.Server.StopAsync();
        await using var publisher = await TestHost.StartAsync(servers.ConnectionString, redis =>
        {
            Require(redis);
            redis.Services.AddSingleton<TimeProvider>(_clock);
            redis.Services.AddLogging(logging => logging.SetMinimumLevel(LogLevel.Debug));
        });
        await Eventually.TrueAsync(
            () => publisher.Log.Of(typeof(StreamMaintenance).FullName!).Count() >= 2,
            "both the setup and the first trimming have failed",
            TimeSpan.FromMinutes(1));

        await servers.Server.StartAsync();

        await AdvanceUntilGroupExistsAsync(publisher);
        Assert.Empty(FailuresOf(publisher));
    }

    [Fact]
    public async Task Lost_group_is_created_again_at_the_oldest_event()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var publisher = await StartWithStoppedClockAsync(servers.ConnectionString);
        await UntilGroupExistsAsync(publisher);
        await publisher.Events.PublishAsync(new Credited("ann"));

        await publisher.Database.StreamDeleteConsumerGroupAsync(Key, Group);

        await AdvanceUntilGroupExistsAsync(publisher);
        Assert.True(await DescribeAsync(publisher) is { Lag: 1, LostEntries: 0 });
    }

    [Fact]
    public async Task Group_that_a_restart_has_lost_is_created_before_the_next_round_of_trimming()
    {
        await using var servers = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.None });
        await using var publisher = await StartWithStoppedClockAsync(servers.ConnectionString);
        await UntilGroupExistsAsync(publisher);

        await servers.Server.StopAsync();
        await servers.Server.StartAsync();

        await UntilGroupExistsAsync(publisher);
    }

    [Fact]
    public async Task Group_that_a_failover_has_lost_is_created_before_the_next_round_of_trimming()
    {
        await using var servers = await OwnServers.StartAsync(new());
        var replicas = servers.Redis.Topology.Replicas.Select(replica => servers.Redis[replica]).ToList();
        replicas.ForEach(replica => replica.Freeze());
        await servers.Server.ExecuteAsync(default, "CLIENT", "KILL", "TYPE", "replica");
        await using var publisher = await StartWithStoppedClockAsync(servers.ConnectionString);
        await UntilGroupExistsAsync(publisher);

        servers.Server.Kill();
        replicas.ForEach(replica => replica.Thaw());
        await servers.Redis.WaitForPrimaryOtherThanAsync(servers.Redis.Topology.Primary);

        await UntilGroupExistsAsync(publisher);
    }

    [Fact]
    public async Task Group_that_the_failover_of_a_shard_has_lost_is_created_before_the_next_round_of_trimming()
    {
        await using var own = await LocalCluster.StartAsync(RedisClusterTopology.Create(ClusterFixture.QuickOptions));
        var slot = KeySlot.Of(Key);
        var primary = await own.PrimaryOfAsync(slot);
        var shard = own.Topology.Nodes.Where(node => RedisClusterTopology.ShardOf(node) == RedisClusterTopology.ShardOf(primary));
        var replicas = shard.Where(node => node != primary).Select(node => own[node]).ToList();
        replicas.ForEach(replica => replica.Freeze());
        await own[primary].ExecuteAsync(default, "CLIENT", "KILL", "TYPE", "replica");
        await using var publisher = await StartWithStoppedClockAsync(own.ConnectionString);
        await UntilGroupExistsAsync(publisher);

        own[primary].Kill();
        replicas.ForEach(replica => replica.Thaw());
        await own.WaitForPrimaryOtherThanAsync(slot, primary);

        await UntilGroupExistsAsync(publisher);
    }

    private static void Require(RedisCoordinationBuilder redis)
        => AsPublisher(redis).ConfigureEvent<Credited>(events => events.RequiredGroups.Add(Group));

    private static RedisCoordinationBuilder AsPublisher(RedisCoordinationBuilder redis)
        => redis.Configure(options => options.ApplicationName = "orders");

    /// <summary>Deletes the group after a publisher has stored it in Redis as a required group.</summary>
    private static async Task RequireAndDeleteGroupAsync(OwnServers servers)
    {
        await using (var publisher = await TestHost.StartAsync(servers.ConnectionString, Require))
        {
            await UntilGroupExistsAsync(publisher);
        }

        await servers.Server.ExecuteAsync(default, "XGROUP", "DESTROY", Key, Group);
    }

    private static async Task AddOldEntriesAsync(OwnServers servers)
    {
        const string Script = "for id = 1, ARGV[1] do redis.call('XADD', KEYS[1], id, 'data', '{}') end";
        await servers.Server.ExecuteAsync(default, "EVAL", Script, "1", Key, $"{OldEntries}");
    }

    /// <summary>Starts a publisher without RequiredGroups, and stops it after it has tried to trim the stream.</summary>
    private static async Task RunOtherPublisherAsync(OwnServers servers, string connectionString)
    {
        await servers.Server.ExecuteAsync(default, "CONFIG", "RESETSTAT");
        await using var other = await TestHost.StartAsync(connectionString, redis =>
        {
            redis.Services.AddSingleton<IHostEnvironment>(new HostingEnvironment { ApplicationName = "refunds" });
            redis.Services.AddSingleton<TimeProvider>(new FakeTimeProvider(DateTimeOffset.UtcNow));
            redis.ConfigureEvent<Credited>(events => events.RetentionPeriod = TimeSpan.FromHours(1));
        });

        // The stopped clock prevents all periodic work, so only the trimming at startup sends XINFO GROUPS.
        await Eventually.HoldsAsync(
            async () => Assert.Contains(
                "cmdstat_xinfo|groups",
                (string?)await servers.Server.ExecuteAsync(default, "INFO", "commandstats"),
                StringComparison.Ordinal),
            "the service has tried to trim the stream");
    }

    private static Task<ConsumerGroupStatus?> DescribeAsync(TestHost host) => host.Get<IConsumerGroups>().DescribeAsync(Stream, Group);

    private static Task UntilGroupExistsAsync(TestHost host)
        => Eventually.TrueAsync(async () => await DescribeAsync(host) is not null, "the group exists");

    private static List<string> FailuresOf(TestHost host)
    {
        var warnings = host.Log.Lines.Where(line => line.Level >= LogLevel.Warning && line.Category == typeof(StreamMaintenance).FullName);
        return [.. warnings.Select(line => line.Text)];
    }

    private Task<TestHost> StartWithStoppedClockAsync(string connectionString) => TestHost.StartAsync(connectionString, redis =>
    {
        Require(TestHost.AcceptDataLoss(redis));
        redis.Services.AddSingleton<TimeProvider>(_clock);
    });

    private Task AdvanceUntilGroupExistsAsync(TestHost host) => Eventually.HoldsAsync(
        async () =>
        {
            _clock.Advance(TimeSpan.FromMinutes(1));
            Assert.NotNull(await DescribeAsync(host));
        },
        "the next round of trimming has created the group");
}
