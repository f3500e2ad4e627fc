using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

public sealed class ConsumerGroupOutageTests
{
    [Fact]
    public async Task Group_that_may_not_acknowledge_takes_no_event_and_names_the_permission()
    {
        await using var own = await OwnServers.StartAsync();
        await using var admin = await TestClient.ConnectAsync(own.ConnectionString);
        await admin.Database.ExecuteAsync("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all", "-xack");
        await using var client = await TestClient.ConnectAsync($"{own.ConnectionString},user=app,password=secret");
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{refused}"), new() { Group = "g" });
        await client.AppendNumbersAsync("{refused}", 0, 10);
        await Eventually.TrueAsync(
            () => group.Consumer.Findings.Any(finding => finding.Description.Contains("XACK", StringComparison.Ordinal)),
            "the group is degraded");
        Assert.Empty(group.Received);

        await admin.Database.ExecuteAsync("ACL", "SETUSER", "app", "+xack");
        await group.AcknowledgedAsync(10);
    }

    [Fact]
    public async Task Consumer_resumes_without_losing_acknowledged_events_after_a_server_crash()
    {
        await using var own = await OwnServers.StartAsync(
            new RedisTopologyOptions { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.AofAlways });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString, configure: o => o.AsyncTimeout = 2000);
        var topic = Numbered.Topic("{restarted}");
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g", MinIdle = TimeSpan.FromSeconds(2) });

        var appended = new List<int>();
        for (var round = 0; round < 2; round++)
        {
            var dying = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            var appending = Task.Run(async () =>
            {
                for (var number = round * 100_000; ; number++)
                {
                    try
                    {
                        await client.PublishAsync(topic, new Numbered(number));
                    }
                    catch (Exception e) when (e is RedisException or TimeoutException)
                    {
                        if (dying.Task.IsCompleted)
                        {
                            return;
                        }
                        // The append timed out because the disk was slow. Its outcome is unknown, so the event does not count.
                        continue;
                    }
                    appended.Add(number);
                    if (number % 100_000 >= 50)
                    {
                        dying.TrySetResult();
                    }
                }
            });
            await dying.Task.WaitAsync(TimeSpan.FromSeconds(30));
            own.Server.Kill();
            await appending;
            await own.Server.StartAsync();
            await Eventually.TrueAsync(() => client.Database.KeyExistsAsync("{restarted}"), "the client is connected again");
        }

        await Eventually.TrueAsync(() => !appended.Except(group.Received.Numbers()).Any(), "all acknowledged events are handled");
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{restarted}", "g") == 0, "no event is pending");
        Assert.False(group.Completion.IsCompleted);
    }

    [Fact]
    public async Task Group_is_recreated_when_the_server_restarts_empty()
    {
        await using var own = await OwnServers.StartAsync(
            new RedisTopologyOptions { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.None });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{emptied}"), new() { Group = "g" });
        await client.AppendNumbersAsync("{emptied}", 1, 1);
        await group.ReceivedAsync(1);

        own.Server.Kill();
        await own.Server.StartAsync();
        await Eventually.HoldsAsync(() => client.AppendNumbersAsync("{emptied}", 2, 1), "the client is connected again");

        await Eventually.TrueAsync(() => group.Received.Any(m => m.Value.Number == 2), "the consumers handle new events");
    }

    [Fact]
    public async Task Group_is_recreated_when_its_stream_is_deleted()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{deleted}"),
            new() { Group = "g" });
        await client.AppendNumbersAsync("{deleted}", 1, 1);
        await group.ReceivedAsync(1);

        await client.Database.KeyDeleteAsync("{deleted}");
        await client.AppendNumbersAsync("{deleted}", 2, 1);

        await group.ReceivedAsync(2);
    }

    [Fact]
    public async Task Killed_connection_is_replaced_without_losing_the_events_it_had_read()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var consumer = await TestClient.ConnectAsync(own.ConnectionString);
        await using var group = new RunningGroup<Numbered>(consumer, Numbered.Topic("{cut}"),
            new() { Group = "g", MinIdle = TimeSpan.FromHours(1) });
        for (var round = 0; round < 5; round++)
        {
            await client.AppendNumbersAsync("{cut}", round * 50, 50);
            await group.ReceivedAsync((round * 50) + 1);
            await client.Database.ExecuteAsync("CLIENT", "KILL", "USER", "default");
        }

        // MinIdle is longer than the test. The consumer itself must therefore find the entries that were assigned to it, but whose reply it
        // never received.
        await Eventually.TrueAsync(() => group.Received.Numbers().Distinct().Count() == 250, "each event is handled");
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{cut}", "g") == 0, "no event is pending");
    }
}
