using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.Pages.Tests.Support;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.AspNetCore.Health;

/// <summary>Counts the commands with which an instance monitors many groups in many partitions.</summary>
public sealed partial class ManyGroupsTests : IAsyncLifetime
{
    private const int Partitions = 16;

    private readonly TestTopic<Numbered> _topic = Numbered.Topic("notes", Partitions);
    private OwnServers _servers = null!;
    private TestClient _client = null!;

    public async ValueTask InitializeAsync()
    {
        _servers = await OwnServers.StartAsync();
        _client = await TestClient.ConnectAsync(_servers.ConnectionString);
    }

    public async ValueTask DisposeAsync()
    {
        await _client.DisposeAsync();
        await _servers.DisposeAsync();
    }

    [Fact]
    public async Task Idle_instance_with_ten_groups_sends_at_most_400_commands_a_second()
    {
        const int Groups = 10;
        await using var host = await TestHost.StartAsync(_servers.ConnectionString, redis => AddGroups(redis, Groups));
        foreach (var key in _topic.Keys)
        {
            await _client.Database.StreamAddAsync(StreamKeys.DeadLettersOf(key), "a", "b");
        }

        await host.Events.PublishAsync(new Numbered(1));
        await Eventually.TrueAsync(async () => await CountIdleGroupsAsync() == Groups, "all groups have caught up");
        await host.UntilHealthAsync("consumers", HealthStatus.Degraded, "Failure dead-letters:");
        await _client.Database.ExecuteAsync("CONFIG", "RESETSTAT");
        var watch = Stopwatch.StartNew();

        // Each group sends one heartbeat to each partition in this period, and health checks and metrics run three times.
        var period = new ConsumerGroupOptions().HeartbeatInterval * Partitions;
        await Task.Delay(period);

        // On a busy machine, a late answer to a PING makes the instance read all groups again. The average evens that out.
        await Eventually.HoldsAsync(
            async () => Assert.InRange(await CountCommandsAsync() / watch.Elapsed.TotalSeconds, 1, 400), "the instance is quiet");

        async Task<int> CountIdleGroupsAsync()
            => (await _client.GroupsOf(_topic).ListAsync()).Count(group => group is { Lag: 0, Pending: 0 });
    }

    [Theory]
    [InlineData(3)]
    [InlineData(30)]
    public async Task Health_check_reads_each_group_once_for_each_partition(int groups)
    {
        // The host does not start, so only the health check sends commands.
        var builder = TestHost.CreateBuilder($"asyncTimeout=15000,{_servers.ConnectionString}");
        builder.Configuration["Consumer:Health:MaxLag"] = "1";
        AddGroups(builder.AddRedisCoordination().NamedAfterHost(), groups);
        var host = builder.Build();
        await using var disposal = (IAsyncDisposable)host;
        await CreateGroupsAsync(groups);
        await Task.WhenAll(_topic.Keys.Select(key => _client.Database.StreamAddAsync(key, _topic.Encode(new Numbered(1), key))));
        var health = host.Services.GetRequiredService<HealthCheckService>();

        // The first check also connects, and loads the script.
        await Eventually.HoldsAsync(
            async () =>
            {
                var before = await _client.CallsAsync("evalsha");
                var report = await health.CheckHealthAsync(check => check.Name == "consumers");

                Assert.Matches(@"group:\S+ \(.*\b16\)", report.Entries["consumers"].Data.Findings());
                Assert.Equal(groups * Partitions, await _client.CallsAsync("evalsha") - before);
            },
            "a check runs one script for each group and partition");
    }

    [Fact]
    public async Task Page_reads_each_group_once_for_each_partition()
    {
        const int Groups = 10;
        await CreateGroupsAsync(Groups);
        await using var page = await PageHost.StartAsync(
            _servers.ConnectionString,
            configure: services => services.AddRedisCoordinationCore().NamedAfterHost().ConfigureEvent<Numbered>(_topic.Configure));
        await page.Publisher.PublishAsync(new Numbered(1));

        // The page's own groups and the work in the background need some scripts too.
        await Eventually.HoldsAsync(
            async () =>
            {
                var before = await _client.CallsAsync("evalsha");
                var overview = await page.QueryAsync("overview");

                Assert.Contains("group-9", $"{overview}", StringComparison.Ordinal);
                Assert.InRange(await _client.CallsAsync("evalsha") - before, Groups * Partitions, (Groups + 2) * Partitions);
            },
            "an overview runs one script for each group and partition");
    }

    [Fact]
    public async Task Action_of_the_page_ends_the_shared_reading()
    {
        await CreateGroupsAsync(1);
        await using var page = await PageHost.StartAsync(_servers.ConnectionString);
        var monitor = page.Get<RedisBackend>().GroupMonitor;
        var stream = _topic.Type.Stream;
        var part = stream.Parts[0];
        await Eventually.TrueAsync(async () => ReferenceEquals(await SampleAsync(), await SampleAsync()), "a reading is reused");
        await _client.Database.StreamAddAsync(part.Key, _topic.Encode(new Numbered(1), "unannounced"));

        await page.ActAsync("groups/pause", new { stream = PageHost.Mails, group = "mailers" });

        Assert.Equal(1, Assert.Single(await SampleAsync()).Lag);

        Task<IReadOnlyList<ConsumerGroupStatus>> SampleAsync() => monitor.SampleAsync(stream, part, default);
    }

    [GeneratedRegex("total_commands_processed:([0-9]+)")]
    private static partial Regex CommandCount();

    private void AddGroups(RedisCoordinationBuilder redis, int count)
    {
        redis.ConfigureEvent<Numbered>(_topic.Configure);
        for (var i = 0; i < count; i++)
        {
            redis.AddHandler<Numbered, Idle>($"group-{i}");
        }
    }

    private Task<bool[]> CreateGroupsAsync(int count)
    {
        var groups = _client.GroupsOf(_topic);
        return Task.WhenAll(Enumerable.Range(0, count).Select(i => groups.CreateAsync(_topic.Name, $"group-{i}", StartPosition.Beginning)));
    }

    /// <summary>Returns the commands since the last reset, including those inside scripts.</summary>
    private async Task<long> CountCommandsAsync()
    {
        var statistics = (string)(await _client.Database.ExecuteAsync("INFO", "stats"))!;
        return long.Parse(CommandCount().Match(statistics).Groups[1].Value, CultureInfo.InvariantCulture);
    }

    private sealed class Idle : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
