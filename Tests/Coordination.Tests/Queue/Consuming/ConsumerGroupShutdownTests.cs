using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

public sealed class ConsumerGroupShutdownTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    // The test would exceed its time limit if the shutdown waited for a blocking read to end.
    private static readonly TimeSpan s_block = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);

    [Fact]
    public async Task Entry_whose_reply_was_lost_is_released_at_shutdown_without_counting_a_delivery()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{unseen}");
        var options = new ConsumerGroupOptions { Group = "g", MinIdle = TimeSpan.FromHours(1) };
        await using var group = new RunningGroup<Numbered>(client, topic, options) { LosesReplies = true };
        await client.PublishAsync(topic, new Numbered(0));
        await Eventually.TrueAsync(() => group.IsCutOff, "the reply is lost");

        await group.StopAsync();
        group.IsCutOff = false;
        await group.Completion.WaitAsync(s_bound);

        await using var next = new RunningGroup<Numbered>(client, topic, options);
        await next.ReceivedAsync(1);
        Assert.Equal(1, next.Received.Single().DeliveryCount);
    }

    [Fact]
    public async Task Shutdown_finishes_running_handlers_and_leaves_the_rest_to_the_next_instance()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{draining}");
        await client.AppendNumbersAsync("{draining}", 0, 25);
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var first = new RunningGroup<Numbered>(client, topic,
            new() { Group = "g", MaxConcurrency = 1, BatchSize = 10,
            DrainTimeout = TimeSpan.FromMinutes(5) }, async (_, _) =>
            {
                await gate.Task;
            });
        await first.ReceivedAsync(1);
        Assert.Single(first.Received);

        await first.StopAsync();
        Assert.False(first.Completion.IsCompleted);
        gate.SetResult();
        await first.Completion.WaitAsync(s_bound);

        Assert.Equal([0], first.Received.Numbers());
        Assert.Equal(0, await client.Database.PendingOfAsync("{draining}", "g", first.Name));
        await using var next = new RunningGroup<Numbered>(client, topic,
            new() { Group = "g", MinIdle = TimeSpan.FromMilliseconds(300) });
        await next.ReceivedAsync(24);
        Assert.Equal(Enumerable.Range(1, 24), next.Received.Numbers());
    }

    [Fact]
    public async Task Handler_that_exceeds_the_drain_timeout_is_cancelled_and_its_event_redelivered()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{overdue}", 0, 1);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{overdue}"),
            new() { Group = "g", DrainTimeout = TimeSpan.FromMilliseconds(200) }, async (_, cancellationToken) =>
            {
                await Task.Delay(Timeout.Infinite, cancellationToken);
            });
        await group.ReceivedAsync(1);

        await group.StopAsync();
        await group.Completion.WaitAsync(s_bound);

        Assert.Equal(1, await client.Database.PendingAsync("{overdue}", "g"));
    }

    [Fact]
    public async Task Shutdown_completes_while_the_server_is_unavailable()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{away}"), new() { Group = "g" });
        await Eventually.TrueAsync(() => client.Database.KeyExistsAsync("{away}"), "the group is created");
        own.Server.Kill();

        await group.StopAsync();

        await group.Completion.WaitAsync(s_bound);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Shutdown_at_any_moment_finishes_in_time_and_loses_no_event()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{any-moment}");
        var received = new List<int>();
        var clock = Stopwatch.StartNew();
        for (var i = 0; i < 60; i++)
        {
            var appending = client.AppendNumbersAsync("{any-moment}", i, 1);
            await using var group = new RunningGroup<Numbered>(client, topic,
                new() { Group = "g" });
            // Stops the group at different times, from before it is connected to long after its blocking read has started.
            await Task.Delay(i % 20);
            await group.StopAsync();
            await group.Completion.WaitAsync(s_bound);
            await appending;
            received.AddRange(group.Received.Numbers());
        }
        Assert.True(clock.Elapsed < s_block, $"{clock.Elapsed}");

        await using var last = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });
        await Eventually.TrueAsync(() => received.Concat(last.Received.Numbers()).Distinct().Count() == 60,
            "all events are handled");
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{any-moment}", "g") == 0, "no event is pending");
    }
}
