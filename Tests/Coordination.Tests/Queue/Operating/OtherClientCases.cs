using System.Collections.Concurrent;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Pages.Tests.Support;
using AspireRedis.Puppet.Holding;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

/// <summary>Checks that the mistakes of another client are reported, and nothing else. Each service has its own Redis user.</summary>
public abstract class OtherClientCases : IAsyncLifetime
{
    private static readonly TimeSpan s_minute = TimeSpan.FromMinutes(1);

    private readonly ConcurrentQueue<int> _handled = [];
    private readonly List<IAsyncDisposable> _hosts = [];
    private TestHost _other = null!;
    private TestHost _service = null!;
    private int _next;

    protected string Name { get; set; } = $"notes-{Guid.NewGuid():N}";

    protected string Key => $"{Name}:{{default}}";

    protected abstract LocalDeployment Servers { get; }

    protected virtual string ConnectionString => Servers.ConnectionString;

    /// <summary>Gets the connection of the other client.</summary>
    private IDatabase Redis => _other.Database;

    private IConsumerGroups Groups => _service.Get<IConsumerGroups>();

    public virtual async ValueTask InitializeAsync() => _other = Keep(await TestHost.StartAsync(ConnectionString));

    public virtual async ValueTask DisposeAsync()
    {
        await StopHostsAsync();
        GC.SuppressFinalize(this);
    }

    [Fact]
    public async Task Unread_entries_that_MAXLEN_deletes_are_reported_everywhere_for_an_hour()
    {
        using var measured = new StreamMeasurements(Name);
        await StartServiceAsync();
        var page = await StartPageAsync();
        await AppendAsync(10);
        await DrainAsync();

        await AppendAsync(300, maxLength: 50);
        await DrainAsync();
        await Groups.ResumeAsync(Name, "g");

        Assert.Equal([.. Enumerable.Range(0, 10), .. Enumerable.Range(260, 50)], _handled);
        await _service.UntilHealthAsync("consumers", HealthStatus.Degraded, $"Failure lost-events:{Name}:g (250)");
        await Eventually.TrueAsync(() => measured.Last("redis.stream.lost") == 250, "the metric has the number");
        await Eventually.TrueAsync(() => LogOf(LogLevel.Error).Any(line => line.Contains($"250 entries of {Key}")), "the error is logged");
        Assert.StartsWith($"Failure lost-events:{Name}:g (250)", Assert.Single(await FindingsAsync(page)));

        var overAnHourAgo = DateTimeOffset.UtcNow.AddMinutes(-61).ToUnixTimeMilliseconds();
        await Redis.HashSetAsync(StreamKeys.StateOf(Key, "g"), "lost", $"250 {overAnHourAgo}");

        Assert.Equal(0, await LostAsync());
        await _service.UntilHealthAsync("consumers", HealthStatus.Healthy);
    }

    [Fact]
    public async Task Entries_that_are_trimmed_after_they_were_read_ahead_are_reported()
    {
        var trimmed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var login = await Servers.AddUserAsync(new RedisAccessRules(Name).Handles("g", Name));
        _service = Keep(await TestHost.StartAsync($"{ConnectionString},{login}", app => app
            .ConfigureEvent<Numbered>(events =>
            {
                events.Stream = Name;
                events.FairnessKey = _ => "tenant";
                events.OrderingKey = _ => "all";
            })
            .AddHandler<Numbered, WaitingHandler>("g")
            .Services.AddSingleton(_handled).AddSingleton(trimmed)));
        var page = await StartPageAsync();
        await Task.WhenAll(Enumerable.Range(0, 200).Select(number => _service.Events.PublishAsync(new Numbered(number))));
        await Eventually.TrueAsync(
            async () => !_handled.IsEmpty && (await Redis.StreamPendingAsync(Key, "g")).PendingMessageCount == 200,
            "the group has read all entries");

        await Redis.ExecuteAsync("XTRIM", (RedisKey)Key, "MAXLEN", 0);
        trimmed.SetResult();
        await _service.Events.PublishAsync(new Numbered(200));

        // A loss counts when its run is acknowledged, and the last run also has the new event.
        await UntilCaughtUpAsync();
        Assert.Equal([200], _handled.Skip(1));
        Assert.Equal(199, await LostAsync());
        await _service.UntilHealthAsync("consumers", HealthStatus.Degraded, $"Failure lost-events:{Name}:g (199)");
        await Eventually.HoldsAsync(
            async () => Assert.StartsWith($"Failure lost-events:{Name}:g (199)", Assert.Single(await FindingsAsync(page))),
            "the page has one finding");
    }

    [Theory]
    [InlineData("MAXLEN 0", 20)]
    [InlineData("MAXLEN 5", 15)]
    [InlineData("MAXLEN 20", 0)]
    [InlineData("MAXLEN 25", 0)]
    public async Task Trimming_by_another_client_counts_only_the_unread_entries(string limit, int lost)
    {
        await StartServiceAsync();
        await AppendAsync(10);
        await DrainAsync();
        await AppendAsync(20);

        await Redis.ExecuteAsync("XTRIM", [(RedisKey)Key, .. limit.Split(' ')]);

        Assert.Equal(lost, await LostAsync());
        await DrainAsync();
        Assert.Equal(lost, await LostAsync());
        Assert.Equal(30 - lost, _handled.Count);
    }

    [Fact]
    public async Task Loss_is_found_after_the_group_has_read_past_it_and_fallen_behind_again()
    {
        await StartServiceAsync();
        await AppendAsync(500, maxLength: 200);
        await Groups.ResumeAsync(Name, "g");
        await Eventually.TrueAsync(() => _handled.Count == 200, "the remaining entries are handled");
        await Groups.PauseAsync(Name, "g");

        await AppendAsync(200, maxLength: 200);

        Assert.Equal(300, await LostAsync());
    }

    [Fact]
    public async Task Group_that_starts_at_the_end_loses_only_later_entries()
    {
        await AppendAsync(300, maxLength: 50);
        await StartServiceAsync(group => group.StartAt = StartPosition.End);
        Assert.Equal(0, await LostAsync());

        await AppendAsync(5, maxLength: 3);

        Assert.Equal(2, await LostAsync());
    }

    [Fact]
    public async Task Group_that_starts_in_the_future_skips_entries_without_an_alarm()
    {
        await StartServiceAsync(group => group.StartAt = StartPosition.At(DateTimeOffset.UtcNow.AddDays(1)));
        Assert.Equal(0, await LostAsync());

        await AppendAsync(5, maxLength: 3);

        Assert.Equal(0, await LostAsync());
    }

    [Fact]
    public async Task Group_that_an_operator_moves_raises_no_alarm_and_counts_again()
    {
        await StartServiceAsync();
        await AppendAsync(300);
        await Redis.StreamConsumerGroupSetPositionAsync(Key, "g", StreamPosition.NewMessages);
        Assert.InRange(await TrimAsync(), 200, 299);
        Assert.Equal(0, await LostAsync());

        await AppendAsync(5, maxLength: 3);

        Assert.Equal(2, await LostAsync());
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Random_deletions_and_actions_report_exactly_the_unread_entries(int seed)
    {
        var random = new Random(seed);
        await StartServiceAsync();
        List<RedisValue> unread = [];
        var lost = 0;
        for (var step = 0; step < 60; step++)
        {
            unread.AddRange(await AppendAsync(random.Next(120)));
            await (random.Next(7) switch
            {
                0 => TrimAsync(),
                1 => Groups.EraseAsync<Numbered>(numbered => numbered.Number % 3 != 0),
                2 => Redis.StreamTrimAsync(Key, random.Next(300)),
                3 when unread.Count > 0 => Redis.StreamDeleteAsync(Key, [unread[random.Next(unread.Count)]]),
                4 => RestartAtEndAsync(),
                _ => CatchUpAsync(),
            });
            await NoteLossesAsync();
            Assert.InRange(await LostAsync(), 0, lost);
        }

        await CatchUpAsync();
        Assert.NotEqual(0, lost);

        async Task NoteLossesAsync()
        {
            var remaining = (await Redis.StreamRangeAsync(Key)).Select(entry => entry.Id).ToHashSet();
            lost += unread.RemoveAll(id => !remaining.Contains(id));
        }

        async Task CatchUpAsync()
        {
            await DrainAsync();
            unread.Clear();
            Assert.Equal(lost, await LostAsync());
        }

        async Task RestartAtEndAsync()
        {
            await CatchUpAsync();
            await AppendAsync(10);
            await Groups.RestartAsync(Name, "g", StartPosition.End);
        }
    }

    [Fact]
    public async Task Deleted_group_leaves_no_alarm_to_a_new_group_with_its_name()
    {
        await StartServiceAsync();
        await AppendAsync(5, maxLength: 3);
        Assert.Equal(2, await LostAsync());

        await Groups.DeleteAsync(Name, "g");

        await Eventually.TrueAsync(() => _handled.Count == 3, "the consumer has created its group again");
        Assert.Equal(0, await LostAsync());
    }

    [Theory]
    [InlineData(1, "the key NAME:{default}")]
    [InlineData(4, "the keys NAME:{numbers:0} to NAME:{numbers:3}")]
    public async Task Entries_under_the_name_of_a_stream_are_reported_until_that_key_is_deleted(int partitions, string keys)
    {
        await StartServiceAsync(partitions: partitions);
        await Groups.ResumeAsync(Name, "g");
        var page = await StartPageAsync();

        await Redis.StreamAddAsync(Name, "number", 1);

        await Eventually.HoldsAsync(
            async () => Assert.StartsWith($"Warning wrong-key:{Name} ", Assert.Single(await FindingsAsync(page))), "it is found", s_minute);
        await Redis.KeyDeleteAsync(Name);
        await Eventually.HoldsAsync(async () => Assert.Empty(await FindingsAsync(page)), "the finding ends", s_minute);
        var rightKeys = keys.Replace("NAME", Name, StringComparison.Ordinal).Split(' ').Where(word => word.Contains(Name));
        Assert.All(rightKeys, key => Assert.Contains(key, Assert.Single(LogOf(LogLevel.Warning))));
    }

    [Fact]
    public async Task Name_is_not_reported_if_it_is_the_key_no_stream_or_forbidden()
    {
        string[] names = [$"{Name}-key", $"{Name}-text", $"{Name}-forbidden", $"{Name}-wrong"];
        await Redis.StringSetAsync(names[1], "text");
        await Task.WhenAll(names.Except([names[1]]).Select(name => Redis.StreamAddAsync(name, "number", 1)));
        var rules = new RedisAccessRules(Name).Publishes(names).Handles("g", names[2]);
        var login = await Servers.AddUserAsync(rules, WithoutForbiddenKey);

        _service = Keep(await TestHost.StartAsync($"{ConnectionString},{login}", app => app
            .ConfigureEvent<Credited>(options => Own(options, names[0]).UseNameAsKey = true)
            .ConfigureEvent<Audited>(options => Own(options, names[1]))
            .ConfigureEvent<Numbered>(options => Own(options, names[2]))
            .ConfigureEvent<Account>(options => Own(options, names[3]))
            .AddHandler<Numbered, Handler>("g")
            .Services.AddSingleton(_handled).AddLogging(logging => logging.SetMinimumLevel(LogLevel.Debug))));
        await _service.Events.PublishAsync(new Numbered(7));

        await Eventually.TrueAsync(() => _handled.Contains(7) && LogOf(LogLevel.Warning).Any(), "the service works, and has checked");
        await Eventually.TrueAsync(
            () => _service.Log.Lines.Any(line => line.Text.StartsWith("Could not look for entries", StringComparison.Ordinal)),
            "all checks have ended");
        Assert.Contains($" {names[3]} ", Assert.Single(LogOf(LogLevel.Warning)));

        string WithoutForbiddenKey(string rule) => rule.TrimStart('(') == $"~{names[2]}" ? $"{rule}-other" : rule;

        static EventOptions Own(EventOptions options, string stream)
        {
            options.Stream = stream;
            options.RetentionPeriod = TimeSpan.FromDays(1);
            return options;
        }
    }

    [Fact]
    public async Task Page_shows_the_key_that_another_client_must_lock()
    {
        var page = await StartPageAsync();
        var login = await Servers.AddUserAsync(new RedisAccessRules(Name).Locks($"{Name}:"));
        var service = Keep(await TestHost.StartAsync($"{ConnectionString},{login}"));
        await using var lease = await service.Leases.AcquireAsync($"{Name}:88");

        var key = Assert.Single(await page.ListAsync("locks?")).GetProperty("status").Text("resource");

        Assert.Equal($"{Name}:88:{{default}}", key);
        Assert.False(await Redis.StringSetAsync(key, "token", s_minute, When.NotExists));
    }

    // A replica of Redis 7.0 counts fewer reads than its primary. With that count, our trimming would look like a loss.
    protected async Task AssertNoAlarmAfterFailoverAsync(Func<Task> failOverAsync)
    {
        await StartServiceAsync();
        await AppendAsync(1000);
        await DrainAsync();
        await StopHostsAsync();

        await failOverAsync();
        _other = Keep(await TestHost.StartAsync(ConnectionString));
        await StartServiceAsync();
        await AppendAsync(150);

        Assert.InRange(await TrimAsync(), 800, 999);
        Assert.Equal(0, await LostAsync());
        await Groups.EraseAsync<Numbered>(_ => true);
        Assert.Equal(0, await LostAsync());
        await DrainAsync();
        Assert.Equal(0, await LostAsync());
        await AppendAsync(5, maxLength: 3);
        Assert.Equal(2, await LostAsync());
    }

    /// <summary>Starts a service whose group is paused.</summary>
    private async Task StartServiceAsync(Action<ConsumerGroupOptions>? configure = null, int partitions = 1)
    {
        var login = await Servers.AddUserAsync(new RedisAccessRules(Name).Handles("g", Name));
        _service = Keep(await TestHost.StartAsync($"{ConnectionString},{login}", app => app
            .ConfigureEvent<Numbered>(Declare)
            .AddHandler<Numbered, Handler>("g", configure + (group => group.MaxConcurrency = 1))
            .Services.AddSingleton(_handled)));
        await Eventually.TrueAsync(() => Groups.PauseAsync(Name, "g"), "the group exists");

        void Declare(EventOptions<Numbered> options)
        {
            options.Stream = Name;
            options.AcceptsPlainEntries = true;
            if (partitions > 1)
            {
                Numbered.Partition(options, partitions);
            }
        }
    }

    private T Keep<T>(T host)
        where T : IAsyncDisposable
    {
        _hosts.Add(host);
        return host;
    }

    /// <summary>Returns the lines of the service's log that name the stream.</summary>
    private IEnumerable<string> LogOf(LogLevel level)
        => _service.Log.Lines.Where(line => line.Level == level).Select(line => line.Text).Where(text => text.Contains(Name));

    private async Task StopHostsAsync()
    {
        await Task.WhenAll(_hosts.Select(host => host.DisposeAsync().AsTask()));
        _hosts.Clear();
    }

    private async Task<PageHost> StartPageAsync()
    {
        var rules = new RedisAccessRules($"page-{Name}")
            .OperatorPage()
            .Publishes(Name, "events:card-charged")
            .InspectsLocks($"{Name}:")
            .Handles("mailers", PageHost.Mails)
            .Handles("payments", PageHost.Orders)
            .Handles("sales", PageHost.Orders)
            .Records("purchase")
            .Histories("wallet")
            .Jobs("reports/leap-day");
        var login = await Servers.AddUserAsync(rules);
        return Keep(await PageHost.StartAsync($"{ConnectionString},{login}"));
    }

    private async Task<List<string>> FindingsAsync(PageHost page)
    {
        await _service.Get<InstanceReporter>().ReportAsync(default);
        var findings = (await page.QueryAsync("overview")).GetProperty("findings").EnumerateArray();
        return [.. findings.Select(finding => finding.Line()).Where(text => text.Contains(Name))];
    }

    private async Task<RedisValue[]> AppendAsync(int count, int? maxLength = null)
    {
        var numbers = Enumerable.Range(_next, count);
        _next += count;
        return await Task.WhenAll(numbers.Select(number => Redis.StreamAddAsync(Key, "number", number, maxLength: maxLength)));
    }

    /// <summary>Lets the group handle all entries, and pauses it again.</summary>
    private async Task DrainAsync()
    {
        await Groups.ResumeAsync(Name, "g");
        await UntilCaughtUpAsync();
        await Groups.PauseAsync(Name, "g");
    }

    private Task UntilCaughtUpAsync()
        => Eventually.TrueAsync(async () => await Groups.DescribeAsync(Name, "g") is { Lag: 0, Pending: 0 }, "the group has caught up");

    private async Task<long> LostAsync() => (await Groups.DescribeAsync(Name, "g"))!.LostEntries;

    private async Task<long> TrimAsync()
    {
        // A negative period also covers the entries of the current millisecond.
        return await new StreamTrimmer(_service.Get<RedisDeployment>()).TrimAsync(Key, -s_minute);
    }

    private sealed class WaitingHandler(ConcurrentQueue<int> handled, TaskCompletionSource gate) : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
        {
            handled.Enqueue(message.Number);
            return gate.Task.WaitAsync(cancellationToken);
        }
    }

    private sealed class Handler(ConcurrentQueue<int> handled) : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
        {
            handled.Enqueue(message.Number);
            return Task.CompletedTask;
        }
    }
}

public sealed class RedisOtherClientTests(RedisFixture redis) : OtherClientCases, IClassFixture<RedisFixture>
{
    private LocalRedis? _replicated;
    private string? _promoted;

    protected override LocalDeployment Servers => _replicated ?? redis.Redis;

    protected override string ConnectionString => _promoted ?? Servers.ConnectionString;

    [Fact]
    public async Task Failover_followed_by_our_trimming_and_erasure_raises_no_alarm()
    {
        _replicated = await LocalRedis.StartAsync(RedisTopology.Create(new RedisTopologyOptions { Replicas = 1, Sentinels = 0 }));
        var topology = _replicated.Topology;
        await InitializeAsync();

        await AssertNoAlarmAfterFailoverAsync(async () =>
        {
            var replica = _replicated[topology.Replicas[0]];
            await _replicated[topology.Primary].ExecuteAsync(default, "FAILOVER");
            await Eventually.TrueAsync(
                async () => await replica.ExecuteAsync(default, "ROLE") is object?[] and ["master", ..], "the replica is promoted");
            _promoted = topology.ConnectionStringOf(replica.Node);
        });
    }

    public override async ValueTask DisposeAsync()
    {
        await base.DisposeAsync();
        await (_replicated?.DisposeAsync() ?? default);
    }
}

public sealed class ClusterOtherClientTests(ClusterFixture redis) : OtherClientCases, IClassFixture<ClusterFixture>
{
    protected override LocalDeployment Servers => redis.Cluster;

    [Fact]
    public Task Failover_followed_by_our_trimming_and_erasure_raises_no_alarm() => AssertNoAlarmAfterFailoverAsync(async () =>
    {
        var slot = KeySlot.Of((RedisKey)Key);
        var primary = await redis.Cluster.PrimaryOfAsync(slot);
        var replicas = await redis.ReplicasOfAsync(slot);
        await replicas[0].ExecuteAsync(default, "CLUSTER", "FAILOVER");
        await redis.Cluster.WaitForPrimaryOtherThanAsync(slot, primary);
        await redis.Cluster.WaitUntilCompleteAsync();
    });

    [Fact]
    public async Task Outage_of_the_shard_of_a_name_is_ignored_and_hides_no_other_name()
    {
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(ClusterFixture.QuickOptions));
        var working = await cluster.PrimaryOfAsync(KeySlot.Of((RedisKey)Key));
        var found = $"{Name}-found";
        while (await cluster.PrimaryOfAsync(KeySlot.Of((RedisKey)found)) != working)
        {
            found += "x";
        }

        while (await cluster.PrimaryOfAsync(KeySlot.Of((RedisKey)Name)) == working)
        {
            Name += "x";
        }

        var login = await cluster.AddUserAsync(new RedisAccessRules("service").Publishes(Name, found));
        await using var other = await TestHost.StartAsync(cluster.ConnectionString);
        await using var service = await TestHost.StartAsync($"{cluster.ConnectionString},{login}", app => app
            .ConfigureEvent<Credited>(options => options.Stream = Name)
            .ConfigureEvent<Audited>(options => options.Stream = found)
            .Services.AddLogging(logging => logging.SetMinimumLevel(LogLevel.Debug)));
        await service.Events.PublishAsync(new Credited("ann"));
        await service.Events.PublishAsync(new Audited("note"));
        var failing = RedisClusterTopology.ShardOf(await cluster.PrimaryOfAsync(KeySlot.Of((RedisKey)Name)));

        cluster.Topology.Nodes.Where(node => RedisClusterTopology.ShardOf(node) == failing).ToList().ForEach(node => cluster[node].Kill());
        await other.Database.StreamAddAsync(found, "note", "plain");

        var category = typeof(BareNameMonitor).FullName!;
        await Eventually.TrueAsync(
            () => service.Log.Of(category).Any(line => line.StartsWith("Could not", StringComparison.Ordinal)), "a check has failed");
        await Eventually.TrueAsync(() => service.Log.Of(category).Any(line => line.Contains(found)), "the other name is reported");
        Assert.Single(service.Log.Lines, line => line.Category == category && line.Level > LogLevel.Debug);
        await service.Events.PublishAsync(new Credited("ann"));
    }
}
