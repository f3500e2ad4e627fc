using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Tests that consumers can use an existing group even if they cannot create groups.</summary>
public sealed class GroupCreationTests
{
    [Fact]
    public async Task Consumer_starts_and_reconnects_when_Redis_is_out_of_memory()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await PrepareAsync(client, "{full}");
        await client.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", "1");
        var thrown = await Assert.ThrowsAsync<RedisServerException>(() => client.Database.StreamAddAsync("{full}", "a", "b"));
        Assert.Equal(RedisErrorKind.OutOfMemory, thrown.Kind);

        for (var start = 0; start < 2; start++)
        {
            await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{full}"),
                new() { Group = "g", BatchSize = 1, MaxConcurrency = 1 });
            await group.ReceivedAsync(1);
            if (start == 1)
            {
                await own.Server.ExecuteAsync(default, "CLIENT", "KILL", "USER", "default");
                await Eventually.TrueAsync(async () => await client.Groups
                    .DescribeAsync("{full}", "g") is { Lag: 0, Pending: 0 }, "the group has read and acknowledged all events");
            }
        }
    }

    [Fact]
    public async Task Group_created_late_still_gets_the_events_published_since_startup()
    {
        await using var own = await OwnServers.StartAsync();
        await using var admin = await TestClient.ConnectAsync(own.ConnectionString);
        var (topic, handler) = (Numbered.Topic("{late}"), new Recorder());
        await admin.PublishAsync(topic, new Numbered(0));
        // Unlike an outage, a missing permission lets the test publish before the group exists.
        await admin.Database.ExecuteAsync("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all", "-xgroup|create");
        await using var host = await TestHost.StartAsync($"{own.ConnectionString},user=app,password=secret", redis => redis
            .ConfigureEvent<Numbered>(topic.Configure).AddHandler<Numbered, Recorder>("g", group => group.StartAt = StartPosition.End)
            .Services.AddSingleton(handler));

        await host.Events.PublishAsync(new Numbered(1));
        await admin.Database.ExecuteAsync("ACL", "SETUSER", "app", "+xgroup|create");

        await Eventually.TrueAsync(
            async () => await admin.Groups.DescribeAsync("{late}", "g") is { Lag: 0, Pending: 0 }, "the group has caught up");
        Assert.Equal([1], handler.Numbers);
    }

    [Fact]
    public async Task Consumer_needs_no_permission_to_create_a_group_that_exists()
    {
        await using var own = await OwnServers.StartAsync();
        await using var admin = await TestClient.ConnectAsync(own.ConnectionString);
        await PrepareAsync(admin, "{permitted}");
        await admin.Database.ExecuteAsync("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all", "-xgroup|create");
        await using var client = await TestClient.ConnectAsync($"{own.ConnectionString},user=app,password=secret");

        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{permitted}"), new() { Group = "g" });

        await group.ReceivedAsync(200);
    }

    private static async Task PrepareAsync(TestClient client, string stream)
    {
        await client.AppendNumbersAsync(stream, 0, 200);
        await client.Database.StreamCreateConsumerGroupAsync(stream, "g", "0");
    }

    private sealed class Recorder : IEventHandler<Numbered>
    {
        public ConcurrentQueue<int> Numbers { get; } = [];

        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
        {
            Numbers.Enqueue(message.Number);
            return Task.CompletedTask;
        }
    }
}
