using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Full.Streams;

public sealed class ConsumerGroupShutdownTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    // The test would exceed its time limit if the shutdown waited for a blocking read to end.
    private static readonly TimeSpan s_block = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);

    [Fact]
    public async Task Shutdown_interrupts_a_blocking_read_immediately()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{blocked-read}"),
            new() { Group = "g", BlockTimeout = s_block });
        await Eventually.TrueAsync(
            async () => ((string)(await client.Database.ExecuteAsync("CLIENT", "LIST"))!).Split('\n')
                .Any(c => c.Contains("{blocked-read}-g", StringComparison.Ordinal) && c.Contains("cmd=xreadgroup", StringComparison.Ordinal)
                && c.Contains("flags=b", StringComparison.Ordinal)),
            "the consumer is blocked in a read");

        await group.StopAsync();

        await group.Completion.WaitAsync(s_bound);
    }

    [Fact]
    public async Task Entry_read_during_shutdown_is_released_without_counting_a_delivery()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{unseen}");
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g", Consumer = "c", BlockTimeout = s_block });
        await client.PublishAsync(topic, new Numbered(0));
        await group.ReceivedAsync(1);
        // Assigns an entry to the consumer, which does not receive it.
        await client.Database.ScriptEvaluateAsync(
            "redis.call('XADD', KEYS[1], '*', 'a', 'b') redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', KEYS[1], '>')", [topic.Key]);

        await group.StopAsync();
        await group.Completion.WaitAsync(s_bound);

        var released = Assert.Single(await client.Database.StreamPendingMessagesAsync(topic.Key, "g", 10, "c"));
        Assert.Equal(0, released.DeliveryCount);
        Assert.True(released.IdleTimeInMilliseconds >= new ConsumerGroupOptions().MinIdle.TotalMilliseconds);
    }

    [Fact]
    public async Task Shutdown_finishes_running_handlers_and_leaves_the_rest_to_the_next_instance()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{draining}");
        await client.AppendNumbersAsync("{draining}", 0, 25);
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var first = new RunningGroup<Numbered>(client, topic,
            new() { Group = "g", Consumer = "first", MaxConcurrency = 1, BatchSize = 10, BlockTimeout = s_block,
            DrainTimeout = TimeSpan.FromMinutes(5) }, async (_, _) =>
            {
                await gate.Task;
            });
        var read = 0L;
        await Eventually.TrueAsync(async () => (read = await client.Database.PendingOfAsync("{draining}", "g", "first")) >= 20
            && first.Received.Count > 0, "the consumer has read as many events as it may, and the handler has started");
        Assert.Single(first.Received);

        await first.StopAsync();
        Assert.False(first.Completion.IsCompleted);
        gate.SetResult();
        await first.Completion.WaitAsync(s_bound);

        Assert.Equal([0], first.Received.Numbers());
        Assert.Equal(read - 1, await client.Database.PendingAsync("{draining}", "g"));
        await using var next = new RunningGroup<Numbered>(client, topic,
            new() { Group = "g", Consumer = "next", MinIdle = TimeSpan.FromMilliseconds(300) });
        await next.ReceivedAsync(24);
        Assert.Equal(Enumerable.Range(1, 24), next.Received.Numbers());
    }

    [Fact]
    public async Task Handler_that_exceeds_the_drain_timeout_is_cancelled_and_its_event_redelivered()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{overdue}", 0, 1);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{overdue}"),
            new() { Group = "g", BlockTimeout = s_block, DrainTimeout = TimeSpan.FromMilliseconds(200) }, async (_, cancellationToken) =>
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
}
