using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Full.Streams;

public sealed class ConsumerGroupTakeoverTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Another_instance_handles_the_pending_events_of_a_killed_process()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{killed}", 0, 20);
        await using var puppet = PuppetProcess.Start("consume", [redis.ConnectionString, "{killed}", "g", "{killed}"]);
        await puppet.WaitForOutputAsync("holding");
        await Eventually.TrueAsync(async () => await client.Database.PendingOfAsync("{killed}", "g", "{killed}") == 20,
            "the consumer has read all events");

        puppet.Kill();

        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{killed}"),
            new() { Group = "g", Consumer = "successor", MinIdle = TimeSpan.FromSeconds(1) });
        await group.ReceivedAsync(20);
        Assert.Equal(Enumerable.Range(0, 20), group.Received.Numbers());
        Assert.All(group.Received, m => Assert.Equal(2, m.DeliveryCount));
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{killed}", "g") == 0, "no event is pending");
    }

    [Fact]
    public async Task Entry_is_not_considered_idle_while_its_handler_is_running()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{refreshed}", 0, 1);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{refreshed}"),
            new() { Group = "g", Consumer = "{slow}", MinIdle = TimeSpan.FromSeconds(3), DrainTimeout = TimeSpan.Zero },
            async (_, cancellationToken) =>
            {
                await Task.Delay(Timeout.Infinite, cancellationToken);
            });
        await group.ReceivedAsync(1);

        var idle = 0L;
        await Eventually.TrueAsync(async () =>
        {
            var before = idle;
            idle = (await client.Database.StreamPendingMessagesAsync("{refreshed}", "g", 1, "{slow}")).Single().IdleTimeInMilliseconds;
            return idle < before;
        }, "the event's idle time is reset");
        Assert.Single(group.Received);
    }

    [Fact]
    public async Task Entries_of_a_dead_consumer_are_reclaimed_even_behind_many_active_entries()
    {
        const int Busy = 2500;
        const int Dead = 1200;
        var clock = new FakeTimeProvider();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        await client.AppendNumbersAsync("{head}", 0, Busy + Dead + 1);
        await client.Database.ReadWithoutAcknowledgingAsync("{head}", "g", "busy", Busy);
        await client.Database.ReadWithoutAcknowledgingAsync("{head}", "g", "dead", Dead);
        var dead = await client.Database.StreamPendingMessagesAsync("{head}", "g", Dead, "dead");
        await client.Database.ExecuteAsync("XCLAIM", ["{head}", "g", "dead", 0, .. dead.Select(p => (object)p.MessageId), "IDLE", 7_200_000,
            "JUSTID"]);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{head}"),
            new() { Group = "g", Consumer = "successor", MinIdle = TimeSpan.FromHours(1) });

        await group.ReceivedAsync(1);

        // Advances the clock to the next search for dead consumers' events.
        clock.Advance(TimeSpan.FromMinutes(20));

        await Eventually.TrueAsync(async () =>
        {
            // Handlers wait for the acknowledgement. If the acknowledgement fails, it is retried after one second on this clock.
            clock.Advance(TimeSpan.FromSeconds(1));
            return group.Received.Count > Dead && await client.Database.PendingAsync("{head}", "g") == Busy;
        }, "the successor handles its events, and only the busy consumer's event is pending");
        Assert.Equal(Enumerable.Range(Busy, Dead + 1), group.Received.Numbers());
        Assert.Equal(Busy, await client.Database.PendingOfAsync("{head}", "g", "busy"));
    }

    [Theory]
    [InlineData("{trimmed:other}", "successor")]
    // With the same name, the consumer finds the entries when it starts, not when it searches for dead consumers.
    [InlineData("{trimmed:same}", "dead")]
    public async Task Entries_that_were_trimmed_while_pending_are_cleared(string key, string successor)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync(key, 0, 10);
        await client.Database.ReadWithoutAcknowledgingAsync(key, "g", "dead", 10);
        Assert.Equal(6, await client.Database.StreamTrimAsync(key, 4));
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic(key),
            new() { Group = "g", Consumer = successor, MinIdle = TimeSpan.FromMilliseconds(300) });

        await Eventually.TrueAsync(async () => await client.Database.PendingAsync(key, "g") == 0, "no event is pending");

        Assert.Equal([6, 7, 8, 9], group.Received.Numbers());
        Assert.False(await client.Database.KeyExistsAsync($"{key}:dead"));
    }

    [Fact]
    public async Task Instance_restarted_with_the_same_name_resumes_its_pending_events_immediately()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{resumed}", 0, 350);
        await client.Database.ReadWithoutAcknowledgingAsync("{resumed}", "g", "stable", 320);
        await client.Database.ReadWithoutAcknowledgingAsync("{resumed}", "g", "another", 10);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{resumed}"),
            new() { Group = "g", Consumer = "stable", MinIdle = TimeSpan.FromHours(1) });

        await group.ReceivedAsync(340);

        Assert.Equal([.. Enumerable.Range(0, 320), .. Enumerable.Range(330, 20)], group.Received.Numbers());
        Assert.All(group.Received, m => Assert.Equal(m.Value.Number < 320 ? 2 : 1, m.DeliveryCount));
    }
}
