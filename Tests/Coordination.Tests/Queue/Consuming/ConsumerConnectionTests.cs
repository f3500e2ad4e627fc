using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Tests consumers on servers that limit connections, commands or arguments.</summary>
public sealed class ConsumerConnectionTests
{
    [Fact]
    public async Task Consumer_with_many_partitions_opens_no_connection_of_its_own()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var connections = (await ClientsAsync(client)).Length;
        var topic = Numbered.Topic("woken", 16);
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });

        for (var round = 0; round < 5; round++)
        {
            await client.PublishAsync(topic, Enumerable.Range(10 * round, 10).Select(n => new Numbered(n)));
            await Eventually.TrueAsync(() => group.Received.Count == 10 * (round + 1), "all events in this round are handled");
        }

        Assert.InRange((await ClientsAsync(client)).Length, 1, connections);
    }

    [Fact]
    public async Task Entry_added_without_a_notification_is_still_consumed()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = Numbered.Topic("silent", 2);
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });
        await client.PublishAsync(topic, new Numbered(1));
        await Eventually.TrueAsync(async () => group.Received.Count == 1 && await client.PendingAsync(topic) == 0, "the reader is idle");

        await client.Database.StreamAddAsync(topic.KeyOf("1"), topic.Encode(new Numbered(11), "event-11"));

        await group.ReceivedAsync(2);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Durable_group_uses_no_command_that_managed_Redis_services_block(int partitions)
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        await using var admin = await TestClient.ConnectAsync(own.ConnectionString);
        await admin.Database.ExecuteAsync("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all", "-client|id", "-client|unblock", "-xsetid");
        await using var client = await TestClient.ConnectAsync($"{own.ConnectionString},user=app,password=secret");
        var topic = Numbered.Topic("managed", partitions);
        await using var group = new RunningGroup<Numbered>(
            client, topic, new() { Group = "g", Durability = Durability.Replica });

        await admin.PublishAsync(topic, Enumerable.Range(0, 10).Select(n => new Numbered(n)));

        await Eventually.TrueAsync(async () => group.Received.Count == 10 && await admin.PendingAsync(topic) == 0, "all events are handled");
        await group.StopAsync();
        await group.Completion.WaitAsync(Eventually.DefaultBound);
    }

    [Fact]
    public async Task Reconnecting_with_many_pending_retries_sends_few_commands()
    {
        const int Events = 10_000;
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = Numbered.Topic("{many}").With(events => events.OrderingKey = numbered => $"{numbered.Number}");
        await client.PublishAsync(topic, Enumerable.Range(0, Events).Select(n => new Numbered(n)));
        var hour = TimeSpan.FromHours(1);
        await using var group = new RunningGroup<Numbered>(client, topic,
            new() { Group = "g", RetryDelay = hour, MaxRetryDelay = hour, MinIdle = hour }, (_, _) => throw new FormatException());
        // Each wait has a time limit, which all these exceptions together can exceed on a busy machine.
        for (var failed = 500; failed <= Events; failed += 500)
        {
            await group.RetryScheduledAsync(failed);
        }

        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");

        await own.Server.ExecuteAsync(default, "CLIENT", "KILL", "USER", "default");
        await client.PublishAsync(topic, new Numbered(Events));

        await Eventually.TrueAsync(() => group.Received.Count == Events + 1, "the next event is delivered");
        // A request with the ids of all entries would be larger, and would have more arguments than some services accept.
        var statistics = (await client.Connection.GetServers()[0].InfoAsync("stats")).Single().ToDictionary();
        Assert.InRange(long.Parse(statistics["total_net_input_bytes"], null), 1, 20 * Events);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Consumer_is_degraded_while_Redis_has_reached_its_connection_limit(int partitions)
    {
        await using var own = await OwnServers.StartAsync();
        await using var admin = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = Numbered.Topic("crowded", partitions);
        await using var app = await TestHost.StartAsync(
            $"{own.ConnectionString},name=crowded", redis => redis.ConfigureEvent<Numbered>(topic.Configure).AddHandler<Numbered, Idle>("g"));
        await Eventually.TrueAsync(async () => (await ClientsAsync(admin)).Any(IsOfGroup), "the group is connected");

        await admin.Database.ExecuteAsync("CONFIG", "SET", "maxclients", 1);
        foreach (var line in (await ClientsAsync(admin)).Where(IsOfGroup))
        {
            await admin.Database.ExecuteAsync("CLIENT", "KILL", "ID", line.Split(' ')[0]["id=".Length..]);
        }

        await Eventually.HoldsAsync(async () => Assert.Contains(
            "Failure outage", (await app.ConsumerHealthAsync()).Data.Findings(), StringComparison.Ordinal), "health is degraded");
        await Eventually.TrueAsync(
            () => app.Log.Lines.Any(line => line.Level == LogLevel.Warning && line.Text.Contains("cannot read", StringComparison.Ordinal)),
            "the failure is logged");
        await admin.Database.ExecuteAsync("CONFIG", "SET", "maxclients", 100);
        await Eventually.TrueAsync(async () => (await app.ConsumerHealthAsync()).Status == HealthStatus.Healthy, "the group reads again");

        static bool IsOfGroup(string line) => line.Contains("crowded", StringComparison.Ordinal);
    }

    private static async Task<string[]> ClientsAsync(TestClient client)
        => ((string)(await client.Database.ExecuteAsync("CLIENT", "LIST"))!).Split('\n');

    private sealed class Idle : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
