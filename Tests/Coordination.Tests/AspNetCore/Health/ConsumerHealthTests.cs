using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.AspNetCore.Health;

public sealed class ConsumerHealthTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [InlineData("lag", "Consumer:Health:MaxLag", "4", @"^Warning group:lag:g \(.*\b5\)")]
    [InlineData("age", "Consumer:Health:MaxPendingAge", "00:00:00.001", @"^Warning group:age:g \(\d+ \d+\)")]
    public async Task Health_is_degraded_when_consumer_lag_exceeds_the_limit(
        string stream, string limit, string value, string finding)
    {
        await using var app = await ConnectAsync(stream, (limit, value));
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var database = client.Database;
        await FillAsync(database, $"{stream}:{{default}}");

        await Eventually.HoldsAsync(async () =>
        {
            var entry = await CheckAsync(app);
            Assert.Equal(HealthStatus.Degraded, entry.Status);
            Assert.Matches(finding, entry.Data.Findings());
        }, "the health check reports Degraded");
    }

    [Fact]
    public async Task Health_is_degraded_when_no_consumer_reads_the_waiting_events()
    {
        await using var app = await ConnectAsync("silence");
        app.Services.GetRequiredService<IOptions<ConsumerHealthOptions>>().Value.MaxSilence = TimeSpan.FromMilliseconds(1);
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await FillAsync(client.Database, "silence:{default}");

        await Eventually.HoldsAsync(async () =>
        {
            var entry = await CheckAsync(app);
            Assert.Equal(HealthStatus.Degraded, entry.Status);
            Assert.Contains("Failure group:silence:g (5)", entry.Data.Findings(), StringComparison.Ordinal);
        }, "the health check reports Degraded");
    }

    [Fact]
    public async Task Health_is_degraded_by_a_dead_letter_unless_the_limit_allows_it()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var database = client.Database;
        await FillAsync(database, "dead:{default}");
        await using var strict = await ConnectAsync("dead");
        await using var tolerant = await ConnectAsync("dead", ("Consumer:Health:MaxDeadLetters", "1"));
        Assert.Equal(HealthStatus.Healthy, (await CheckAsync(strict)).Status);

        await database.StreamAddAsync("dead:{default}:dead", "a", "b");

        Assert.Matches(@"Failure dead-letters:\S+ \(1\)", (await CheckAsync(strict)).Data.Findings());
        Assert.Equal(HealthStatus.Degraded, (await CheckAsync(strict)).Status);
        Assert.Equal(HealthStatus.Healthy, (await CheckAsync(tolerant)).Status);
    }

    [Fact]
    public async Task Health_check_sums_over_all_partitions_of_a_topic()
    {
        var topic = Numbered.Topic("parts", 2);
        await using var app = await ConnectAsync(topic, ("Consumer:Health:MaxLag", "9"));
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var database = client.Database;
        await FillAsync(database, topic.Keys.First());
        Assert.Equal(HealthStatus.Healthy, (await CheckAsync(app)).Status);
        await FillAsync(database, topic.Keys.Last());

        await Eventually.TrueAsync(async () => (await CheckAsync(app)).Status == HealthStatus.Degraded, "the health is degraded");

        var entry = await CheckAsync(app);
        Assert.Matches(@"^Warning group:parts:g \(.*\b10\)", entry.Data.Findings());
    }

    [Fact]
    public async Task Group_is_healthy_if_it_does_not_exist_yet_or_its_lag_is_unknown()
    {
        await using var app = await ConnectAsync("sound", ("Consumer:Health:MaxLag", "1"));
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var database = client.Database;
        Assert.Equal(HealthStatus.Healthy, (await CheckAsync(app)).Status);
        await FillAsync(database, "sound:{default}");
        // Needs many entries, because a small lag would be counted exactly.
        await Task.WhenAll(Enumerable.Range(0, 200).Select(i => database.StreamAddAsync("sound:{default}", "number", i)));
        await database.StreamDeleteAsync("sound:{default}", [(await database.StreamRangeAsync("sound:{default}"))[5].Id]);

        var entry = await CheckAsync(app);

        Assert.Equal(HealthStatus.Healthy, entry.Status);
    }

    /// <summary>Builds a service with the group g, but does not start it, so that the events stay unhandled.</summary>
    private Task<WebApplication> ConnectAsync(string stream, params (string Key, string Value)[] settings)
        => ConnectAsync(Numbered.Topic(stream), settings);

    private async Task<WebApplication> ConnectAsync(TestTopic<Numbered> topic, params (string Key, string Value)[] settings)
    {
        var builder = TestHost.CreateWebBuilder(redis.ConnectionString);
        foreach (var (key, value) in settings)
        {
            builder.Configuration[key] = value;
        }
        builder.AddRedisCoordination().NamedAfterHost().ConfigureEvent<Numbered>(topic.Configure).AddHandler<Numbered, Idle>("g");
        var app = builder.Build();
        // A check waits only two seconds, which can be too short for the first connection.
        await Eventually.TrueAsync(async () => (await CheckAsync(app)).Status == HealthStatus.Healthy, "the service has connected");
        return app;
    }

    /// <summary>Appends eight entries and leaves three of them pending.</summary>
    private static async Task FillAsync(IDatabase database, string stream)
    {
        for (var i = 0; i < 8; i++)
        {
            await database.StreamAddAsync(stream, "number", i);
        }
        await database.StreamCreateConsumerGroupAsync(stream, "g", "0");
        await database.StreamReadGroupAsync(stream, "g", "c", ">", 3);
        await database.PublishAsync(RedisChannel.Literal(StreamKeys.ChannelOf(stream)), "entries");
    }

    private static async Task<HealthReportEntry> CheckAsync(WebApplication app)
        => (await app.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Entries["consumers"];

    private sealed class Idle : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
