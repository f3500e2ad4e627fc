using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

public sealed class ConsumerGroupTakeoverTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Another_instance_handles_the_pending_events_of_a_killed_process()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{killed}", 0, 20);
        await using var puppet = PuppetProcess.Start("consume", [redis.ConnectionString, "{killed}", "g"]);
        await puppet.WaitForOutputAsync("holding");
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{killed}", "g") == 8,
            "each worker has an event");

        puppet.Kill();

        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{killed}"),
            new() { Group = "g", MinIdle = TimeSpan.FromSeconds(1) });
        await group.ReceivedAsync(20);
        Assert.Equal(Enumerable.Range(0, 20), group.Received.Numbers());
        Assert.All(group.Received, m => Assert.Equal(m.Value.Number < 8 ? 2 : 1, m.DeliveryCount));
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{killed}", "g") == 0, "no event is pending");
    }

    [Fact]
    public async Task Outage_that_is_longer_than_MinIdle_causes_no_takeover()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{outage}");
        var options = new ConsumerGroupOptions { Group = "g", MinIdle = TimeSpan.FromSeconds(6), MaxConcurrency = 1 };
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await client.PublishAsync(topic, new Numbered(0));
        await using var owner = new RunningGroup<Numbered>(client, topic, options, (_, token) => gate.Task.WaitAsync(token));
        await owner.ReceivedAsync(1);

        // No consumer reaches Redis, and then another one is the first to return.
        owner.IsCutOff = true;
        await Task.Delay(options.MinIdle * 1.1);
        await client.PublishAsync(topic, new Numbered(1));
        await using var other = new RunningGroup<Numbered>(client, topic, options);
        await other.ReceivedAsync(1);
        owner.IsCutOff = false;
        gate.SetResult();

        await owner.AcknowledgedAsync(1);
        Assert.Equal([1], other.Received.Numbers());
    }

    [Fact]
    public async Task Handler_that_stalls_does_not_hold_back_the_rest_of_its_run()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{stalled}", 0, 2000);

        // After many quick events, a worker takes several at once.
        await using var group = new RunningGroup<Numbered>(
            client, Numbered.Topic("{stalled}"), new() { Group = "g", MaxConcurrency = 3, DrainTimeout = TimeSpan.Zero },
            (message, token) => message.Value.Number is 1900 or 1901 ? Task.Delay(-1, token) : Task.CompletedTask);

        await group.AcknowledgedAsync(1998);
        await group.ReceivedAsync(2000);
        Assert.Equal(Enumerable.Range(0, 2000), group.Received.Numbers());
    }

    [Fact]
    public async Task Handlers_that_ignore_their_time_limit_free_their_workers_up_to_a_bound()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{deaf}", 0, 1);
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var options = new ConsumerGroupOptions
        {
            Group = "g", MaxConcurrency = 1, HandlerTimeout = TimeSpan.FromSeconds(1), RetryDelay = TimeSpan.FromMilliseconds(1),
        };

        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{deaf}"), options, (_, _) => gate.Task);

        await group.RetryScheduledAsync(2);
        await Eventually.TrueAsync(
            async () => await client.Groups.DescribeAsync("{deaf}", "g") is { Lag: 1, Pending: 0 }, "the retry finds no worker");
        Assert.Matches(@"Warning abandoned-handlers:\S+ \(2\)", new HealthFindings(group.Consumer.Findings).Findings());
        gate.SetResult();
        await group.AcknowledgedAsync(1);
        await Eventually.TrueAsync(() => !group.Consumer.Findings.Any(), "the group is healthy");
    }

    [Fact]
    public async Task Entries_of_a_dead_consumer_are_reclaimed_even_behind_many_active_entries()
    {
        const int Busy = 2500;
        const int Dead = 1200;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{head}", 0, Busy + Dead + 1);
        await client.Database.ReadWithoutAcknowledgingAsync("{head}", "g", "busy", Busy);
        await client.Database.ReadWithoutAcknowledgingAsync("{head}", "g", "dead", Dead);
        var dead = await client.Database.StreamPendingMessagesAsync("{head}", "g", Dead, "dead");
        await client.Database.ExecuteAsync("XCLAIM", ["{head}", "g", "dead", 0, .. dead.Select(p => (object)p.MessageId), "IDLE", 7_200_000,
            "JUSTID"]);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{head}"),
            new() { Group = "g", MinIdle = TimeSpan.FromHours(1) });

        await group.ReceivedAsync(1);


        await Eventually.TrueAsync(async () =>
        {
            return group.Received.Count > Dead && await client.Database.PendingAsync("{head}", "g") == Busy;
        }, "the successor handles its events, and only the busy consumer's event is pending");
        Assert.Equal(Enumerable.Range(Busy, Dead + 1), group.Received.Numbers());
        Assert.Equal(Busy, await client.Database.PendingOfAsync("{head}", "g", "busy"));
    }

    [Fact]
    public async Task Entries_that_were_trimmed_while_pending_are_cleared()
    {
        var key = "{trimmed}";
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync(key, 0, 10);
        await client.Database.ReadWithoutAcknowledgingAsync(key, "g", "dead", 10);
        Assert.Equal(6, await client.Database.StreamTrimAsync(key, 4));
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic(key),
            new() { Group = "g", MinIdle = TimeSpan.FromMilliseconds(300) });

        await Eventually.TrueAsync(async () => await client.Database.PendingAsync(key, "g") == 0, "no event is pending");

        Assert.Equal([6, 7, 8, 9], group.Received.Numbers());
        Assert.False(await client.Database.KeyExistsAsync($"{key}:dead"));
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Event_is_not_reclaimed_from_a_live_handler_that_runs_longer_than_MinIdle()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{slow}");
        var minIdle = TimeSpan.FromSeconds(3);
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await client.AppendNumbersAsync("{slow}", 0, 30);
        await using var slow = new RunningGroup<Numbered>(client, topic,
            new() { Group = "g", MaxConcurrency = 1, BatchSize = 10, MinIdle = minIdle }, async (_, _) =>
            {
                await gate.Task;
            });
        await slow.ReceivedAsync(1);
        // Adds a dead consumer's events, for which the slow consumer has no room either.
        await client.Database.ReadWithoutAcknowledgingAsync("{slow}", "g", "dead", 3);
        await using var other = new RunningGroup<Numbered>(client, topic, new() { Group = "g", MinIdle = minIdle });
        await Eventually.TrueAsync(async () => await client.Database.PendingOfAsync("{slow}", "g", "dead") == 0,
            "a consumer claims the dead consumer's events");

        // Waits long enough for the other consumer to claim any events whose idle time the slow consumer does not reset.
        await Task.Delay(2 * minIdle);
        Assert.DoesNotContain(other.Received, m => m.Value.Number == 0);

        gate.SetResult();
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{slow}", "g") == 0, "all events are handled");
        Assert.Equal(Enumerable.Range(0, 30), slow.Received.Concat(other.Received).Numbers());
        Assert.All(slow.Received, m => Assert.Equal(m.Value.Number == 0 ? 1 : 2, m.DeliveryCount));
    }
}
