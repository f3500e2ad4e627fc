using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

public sealed class FairnessFaultTests(SentinelFixture redis) : IClassFixture<SentinelFixture>
{
    [Fact]
    public async Task Events_take_effect_once_and_in_order_despite_killed_connections_and_a_failover()
    {
        const int Count = 200;
        await using var one = await TestHost.StartAsync(redis.ConnectionString, app => FairCredits.AddTo(app, "fair"));
        await using var other = await TestHost.StartAsync(redis.ConnectionString, app => FairCredits.AddTo(app, "fair"));
        await using var admin = await TestClient.ConnectAsync(redis.ConnectionString);
        await FairCredits.PublishAsync(one, Count);

        for (var balance = 10; balance <= 40; balance += 10)
        {
            await ReachesAsync(balance);
            await admin.Database.ExecuteAsync("CLIENT", "KILL", "TYPE", "normal");
        }

        await ReachesAsync(50);
        var primary = await redis.Redis.CurrentPrimaryAsync();
        redis.Redis[primary].Kill();
        await redis.Redis.WaitForPrimaryOtherThanAsync(primary);

        await FairCredits.AssertHandledAsync(one, Count);

        Task ReachesAsync(int balance) => Eventually.HoldsAsync(
            async () => Assert.True(await one.Store.BalanceAsync("a1") >= balance), "the group makes progress");
    }

    [Fact]
    public async Task Events_of_a_crashed_instance_run_before_later_events_of_the_same_tenant()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = FairTopic("{crashed}").With(events => events.OrderingKey = _ => "all");
        await client.PublishAsync(topic, Enumerable.Range(0, 5).Select(number => new Numbered(number)));
        await client.Groups.CreateAsync("{crashed}", "g", StartPosition.Beginning);

        // The instance takes the first event, and never reports a result.
        await using var crashed = new RunningGroup<Numbered>(
            client, topic, new() { Group = "g", MinIdle = TimeSpan.FromMilliseconds(300), DrainTimeout = TimeSpan.Zero },
            (_, token) => Task.Delay(-1, token));
        await crashed.ReceivedAsync(1);
        crashed.IsCutOff = true;

        await using var group = new RunningGroup<Numbered>(
            client, topic, new() { Group = "g", MinIdle = TimeSpan.FromMilliseconds(300) });

        await group.AcknowledgedAsync(5);
        Assert.Equal([0, 1, 2, 3, 4], group.Received.Select(message => message.Value.Number));
        Assert.Equal([2, 1, 1, 1, 1], group.Received.Select(message => message.DeliveryCount));
    }

    [Fact]
    public async Task Postponing_an_event_without_a_valid_fairness_key_delays_no_tenant()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var withoutKey = Numbered.Topic("{keyless}");
        var withKey = Numbered.Topic("{keyless}")
            .With(events => events.FairnessKey = numbered => numbered.Number == 0 ? "" : "tenant");
        await client.PublishAsync(withoutKey, new Numbered(0));
        var later = new RetryLaterException(TimeSpan.FromHours(1), RetryScope.FairnessKey);
        await using var group = new RunningGroup<Numbered>(
            client, withKey, new() { Group = "g" }, (message, _) => message.Value.Number == 0 ? throw later : Task.CompletedTask);
        await group.DeferredAsync(1);

        await client.PublishAsync(withoutKey, new Numbered(1));

        await group.AcknowledgedAsync(1);
        Assert.Equal([0, 1], group.Received.Numbers());
    }

    [Fact]
    public async Task Tenant_backlog_survives_trimming_and_drains_when_Redis_is_out_of_memory()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = FairTopic("{kept}");
        await client.PublishAsync(topic, Enumerable.Range(0, 300).Select(number => new Numbered(number)));
        await client.Groups.CreateAsync("{kept}", "g", StartPosition.Beginning);
        await client.Groups.PauseKeyAsync("{kept}", "g", "tenant");
        await client.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", 1);
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });
        await Eventually.TrueAsync(
            async () => await client.Groups.ListBacklogsAsync("{kept}", "g") is [{ Count: 300 }], "all events are sorted");

        Assert.Equal(0, await new StreamTrimmer(client.Deployment).TrimAsync("{kept}", TimeSpan.Zero));

        await client.Groups.ResumeKeyAsync("{kept}", "g", "tenant");
        await group.AcknowledgedAsync(300);
        Assert.Equal(Enumerable.Range(0, 300), group.Received.Numbers());
    }

    [Fact]
    public async Task Fair_scheduling_needs_no_more_ACL_permissions_than_an_ordinary_handler()
    {
        await using var own = await OwnServers.StartAsync();
        await using var admin = await TestClient.ConnectAsync(own.ConnectionString);
        var rules = new RedisAccessRules("fair").Records("fair").Handles("g", "events:fair", "events:fair-audited");
        await admin.Database.ExecuteAsync("ACL", ["SETUSER", "fair", "on", ">secret", .. rules.ToString().Split(' ')]);
        var options = ConfigurationOptions.Parse(own.ConnectionString);
        options.User = "fair";
        options.Password = "secret";
        await using var host = await TestHost.StartAsync(options.ToString(includePassword: true), app => FairCredits.AddTo(app, "fair"));
        var groups = host.Get<IConsumerGroups>();

        await FairCredits.PublishAsync(host, 12);

        await FairCredits.AssertHandledAsync(host, 12);
        Assert.True(await groups.PauseKeyAsync("events:fair", "g", "a"));
        await host.Events.PublishAsync(new Credited("a1"));
        await Eventually.TrueAsync(
            async () => await groups.ListBacklogsAsync("events:fair", "g") is [{ Count: 1 }], "the event is sorted");
        Assert.Equal(1, await groups.DeleteBacklogAsync("events:fair", "g", "a"));
        Assert.True(await groups.ResumeKeyAsync("events:fair", "g", "a"));
    }

    [Fact]
    public async Task Consumer_group_is_not_reported_as_stopped_when_all_its_tenants_are_paused()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = FairTopic("{waiting}");
        await client.PublishAsync(topic, new Numbered(1));
        await client.Groups.CreateAsync("{waiting}", "g", StartPosition.Beginning);
        await client.Groups.PauseKeyAsync("{waiting}", "g", "tenant");

        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });

        await Eventually.HoldsAsync(async () =>
        {
            var status = await client.Groups.DescribeAsync("{waiting}", "g");
            Assert.True(status is { Lag: 1 }, $"{status}");
            Assert.True(status.OldestPendingAge > TimeSpan.FromSeconds(2), $"{status}");
            Assert.True(status.SilentFor < TimeSpan.FromSeconds(1), $"{status}");
        }, "the instance shows that it is running");
    }

    [Fact]
    public async Task Delivery_count_in_Redis_is_accurate_with_fair_scheduling()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = FairTopic("{counted}");
        await client.PublishAsync(topic, new Numbered(1));
        var options = new ConsumerGroupOptions { Group = "g", RetryDelay = TimeSpan.FromMilliseconds(1) };
        List<int> counts = [];

        await using var group = new RunningGroup<Numbered>(client, topic, options, async (message, _) =>
        {
            var pending = await client.Database.StreamPendingMessagesAsync("{counted}", "g", 1, RedisValue.Null);
            counts.Add(pending[0].DeliveryCount);
            if (message.DeliveryCount < 3)
            {
                throw new IOException();
            }
        });

        await group.AcknowledgedAsync(1);
        Assert.Equal([1, 2, 3], counts);
    }

    [Fact]
    public async Task Postponing_a_whole_group_also_stops_handlers_waiting_for_the_rate_limit()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = Numbered.Topic("{held}");
        await client.PublishAsync(topic, Enumerable.Range(0, 5).Select(number => new Numbered(number)));
        var options = new ConsumerGroupOptions { Group = "g", MaxGroupRate = 5 };
        var delay = TimeSpan.FromSeconds(3);
        var clock = new WallClock();
        ConcurrentQueue<TimeSpan> starts = [];

        await using var group = new RunningGroup<Numbered>(client, topic, options, (_, _) =>
        {
            starts.Enqueue(clock.Elapsed);
            return starts.Count == 2 ? throw new RetryLaterException(delay, RetryScope.Group) : Task.CompletedTask;
        });

        await group.AcknowledgedAsync(5);
        Assert.InRange(starts.ElementAt(3) - starts.ElementAt(1), delay * 0.9, TimeSpan.MaxValue);
    }

    [Fact]
    public async Task Quiet_tenant_overtakes_the_backlog_of_a_busy_one_under_a_group_rate_limit()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = Numbered.Topic("{gated}")
            .With(events => events.FairnessKey = numbered => numbered.Number < 0 ? "quiet" : "busy");
        await client.PublishAsync(topic, Enumerable.Range(0, 100).Select(number => new Numbered(number)));
        var options = new ConsumerGroupOptions { Group = "g", MaxConcurrency = 200, MaxGroupRate = 5 };
        await using var group = new RunningGroup<Numbered>(client, topic, options);
        await group.AcknowledgedAsync(5);

        await client.PublishAsync(topic, new Numbered(-1));

        var before = group.Received.Count;
        await group.ReceivedAsync(before + 5);
        Assert.Contains(-1, group.Received.Take(before + 5).Select(message => message.Value.Number));
    }

    private static TestTopic<Numbered> FairTopic(string name)
        => Numbered.Topic(name).With(events => events.FairnessKey = _ => "tenant");
}
