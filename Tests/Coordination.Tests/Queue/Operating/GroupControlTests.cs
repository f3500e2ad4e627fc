using System.Net;
using AspireRedis.Coordination.Queue;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

/// <summary>Tests pauses and limits, which apply to all instances of a group.</summary>
public sealed class GroupControlTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Deleted_group_no_longer_exists()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Groups.CreateAsync("{deleted}", "g", StartPosition.Beginning);

        await client.Groups.DeleteAsync("{deleted}", "g");

        Assert.Null(await client.Groups.DescribeAsync("{deleted}", "g"));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Pausing_a_group_also_covers_partitions_that_it_joins_later()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("half", 2);
        var (groups, first, second) = (client.GroupsOf(topic), topic.Type.Stream.Parts[0], topic.Type.Stream.Parts[1]);
        Assert.False(await groups.PauseAsync("half", "g"));
        await new RedisGroup(client.Deployment, first, "g").CreateAsync(StartPosition.Beginning, default);
        Assert.False((await groups.DescribeAsync("half", "g"))!.IsPaused);

        Assert.True(await groups.PauseAsync("half", "g"));

        await groups.CreateAsync("half", "g", StartPosition.Beginning);
        Assert.True((await new RedisGroup(client.Deployment, second, "g").DescribeAsync(default))!.IsPaused);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Instances_share_the_concurrency_limit()
    {
        await using var first = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var second = await TestClient.ConnectAsync(redis.ConnectionString);
        await first.AppendNumbersAsync("{few}", 0, 40);
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var one = Run(first);
        await using var other = Run(second);

        // Each instance asks for one more permit.
        var queue = new LeaseKeys("ratelimit:group-concurrency:{few}").Companion("concurrency:queue");
        await Eventually.TrueAsync(async () => await first.Database.ListLengthAsync(queue) == 2
            && one.Received.Count + other.Received.Count == 3, "three handlers run, and both instances wait for a permit");

        gate.SetResult();
        await Eventually.TrueAsync(() => one.Received.Count + other.Received.Count == 40, "all events are handled");

        RunningGroup<Numbered> Run(TestClient client)
            => new(client, Numbered.Topic("{few}"), new() { Group = "few", BatchSize = 1, MaxGroupConcurrency = 3 }, (_, _) => gate.Task);
    }

    [Fact]
    public async Task Pausing_a_group_stops_all_event_processing_in_all_instances()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var (topic, isDown) = (Numbered.Topic("{paused}"), true);
        await using var one = Run("g");
        await using var other = Run("g");
        await client.PublishAsync(topic, new Numbered(0));
        await Eventually.TrueAsync(() => one.Received.Count + other.Received.Count > 3, "an event is being retried");

        Assert.True(await client.Groups.PauseAsync(topic.Name, "g"));

        await Eventually.TrueAsync(async () => !await client.Database.KeyExistsAsync(StreamKeys.RunsOf(topic.Key, "g")), "no handler runs");
        Volatile.Write(ref isDown, false);
        var before = one.Received.Count + other.Received.Count;
        await client.AppendNumbersAsync(topic.Name, 1, 9);
        await client.Database.ReadWithoutAcknowledgingAsync(topic.Key, "g", "crashed", 3);
        await client.Database.ReadWithoutAcknowledgingAsync(topic.Key, "witness", "crashed", 3);
        await using var late = Run("g");
        await using var witness = Run("witness");
        await witness.ReceivedAsync(10);
        Assert.Equal(before, one.Received.Count + other.Received.Count + late.Received.Count);
        var paused = (await client.Groups.DescribeAsync(topic.Name, "g"))!;
        Assert.Equal((true, 10), (paused.IsPaused, paused.Lag + paused.Pending));

        Assert.True(await client.Groups.ResumeAsync(topic.Name, "g"));

        await Eventually.TrueAsync(
            async () => await client.Groups.DescribeAsync(topic.Name, "g") is { IsPaused: false, Lag: 0, Pending: 0 }, "all events are finished");
        Assert.Equal(Enumerable.Range(0, 10), one.Received.Concat(other.Received).Concat(late.Received).Numbers().Distinct());

        RunningGroup<Numbered> Run(string group) => new(client, topic, new()
        {
            Group = group, MinIdle = TimeSpan.FromSeconds(2), MaxDeliveries = int.MaxValue,
            RetryDelay = TimeSpan.FromMilliseconds(10), MaxRetryDelay = TimeSpan.FromMilliseconds(10),
        }, (_, _) => Volatile.Read(ref isDown) ? throw new TimeoutException() : Task.CompletedTask);
    }

    [Fact]
    public async Task Operator_pauses_a_group_with_partitions_over_HTTP()
    {
        var topic = Numbered.Topic("operated", 4);
        var builder = TestHost.CreateWebBuilder(redis.ConnectionString, Environments.Development);
        builder.AddRedisCoordination().NamedAfterHost().ConfigureEvent<Numbered>(topic.Configure).AddHandler<Numbered, Idle>("g");
        await using var app = builder.Build();
        app.MapOperatorPage();
        var groups = app.Services.GetRequiredService<IConsumerGroups>();
        await groups.CreateAsync(topic.Name, "g", StartPosition.Beginning);
        await app.StartAsync();
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };

        Assert.Equal(HttpStatusCode.NotFound, await PostAsync("pause", "other"));
        Assert.Equal(HttpStatusCode.OK, await PostAsync("pause", "g"));
        await Eventually.HoldsAsync(
            async () =>
            {
                var health = await app.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync();
                Assert.Matches("Warning group:operated:g .* #paused-work", health.Entries["consumers"].Data.Findings());
            },
            "the health reports the pause");
        await app.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Numbered(1));
        Assert.Equal(HttpStatusCode.OK, await PostAsync("resume", "g"));

        await Eventually.TrueAsync(
            async () => await groups.DescribeAsync(topic.Name, "g") is { IsPaused: false, Lag: 0, Pending: 0 }, "the event is handled");
        await app.StopAsync();

        async Task<HttpStatusCode> PostAsync(string action, string group)
            => (await http.PostAsJsonAsync($"/operations/api/groups/{action}", new { stream = topic.Name, group })).StatusCode;
    }

    [Fact]
    public async Task Instances_share_the_rate_limit()
    {
        await using var first = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var second = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var one = Run(first);
        await using var other = Run(second);
        var clock = new WallClock();

        await first.AppendNumbersAsync("{throttled}", 0, 43);

        await Eventually.TrueAsync(() => one.Received.Count + other.Received.Count == 43, "all events are handled");
        // The burst is two events. A slow machine can only make this time longer.
        Assert.InRange(clock.Elapsed, TimeSpan.FromSeconds(2), TimeSpan.MaxValue);

        static RunningGroup<Numbered> Run(TestClient client)
            => new(client, Numbered.Topic("{throttled}"), new() { Group = "throttled", BatchSize = 1, MaxGroupRate = 20 });
    }

    private sealed class Idle : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
