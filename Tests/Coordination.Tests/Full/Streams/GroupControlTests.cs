using System.Diagnostics;
using System.Net;
using System.Net.Http.Json;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Full.Streams;

/// <summary>Tests pauses and limits, which apply to all instances of a group.</summary>
public sealed class GroupControlTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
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
        var builder = WebApplication.CreateBuilder(new WebApplicationOptions { EnvironmentName = Environments.Development });
        (builder.Configuration["ConnectionStrings:redis"], builder.Configuration["urls"]) = (redis.ConnectionString, "http://127.0.0.1:0");
        builder.AddRedisCoordination().ConfigureEvent<Numbered>(topic.Configure).AddHandler<Numbered, Idle>("g");
        await using var app = builder.Build();
        app.MapOperatorPage();
        var groups = app.Services.GetRequiredService<IConsumerGroups>();
        await groups.CreateAsync(topic.Name, "g", StartPosition.Beginning);
        await app.StartAsync();
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };

        Assert.Equal(HttpStatusCode.NotFound, await PostAsync("pause", "other"));
        Assert.Equal(HttpStatusCode.OK, await PostAsync("pause", "g"));
        var health = await app.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync();
        Assert.Contains("Group g of operated is paused.", health.Entries["consumers"].Description, StringComparison.Ordinal);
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
        var start = Stopwatch.GetTimestamp();

        await first.AppendNumbersAsync("{throttled}", 0, 43);

        await Eventually.TrueAsync(() => one.Received.Count + other.Received.Count == 43, "all events are handled");
        // The burst is two events. A slow machine can only make this time longer.
        Assert.True(Stopwatch.GetElapsedTime(start) >= TimeSpan.FromSeconds(2));

        static RunningGroup<Numbered> Run(TestClient client)
            => new(client, Numbered.Topic("{throttled}"), new() { Group = "throttled", BatchSize = 1, MaxGroupRate = 20 });
    }

    private sealed class Idle : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
