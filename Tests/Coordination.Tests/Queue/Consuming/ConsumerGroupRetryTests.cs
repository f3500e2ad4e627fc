using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

public sealed class ConsumerGroupRetryTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Failed_event_backs_off_without_blocking_later_events()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{backoff}", 0, 1);
        await client.AppendNumbersAsync("{backoff}", 1, 300);
        var clock = new WallClock();
        var times = new ConcurrentQueue<TimeSpan>();
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{backoff}"),
            new() { Group = "g", MaxConcurrency = 1, RetryDelay = TimeSpan.FromMilliseconds(400), MaxRetryDelay = TimeSpan.FromSeconds(5),
            MinIdle = TimeSpan.FromHours(1) }, (message, _) =>
            {
                if (message.Value.Number != 0)
                {
                    return Task.CompletedTask;
                }
                times.Enqueue(clock.Elapsed);
                return message.DeliveryCount < 4 ? throw new InvalidOperationException("not yet") : Task.CompletedTask;
            });

        await Eventually.TrueAsync(() => group.Received.Count(m => m.Value.Number == 0) == 4, "the fourth delivery succeeds");

        Assert.Equal([1, 2, 3, 4], group.Received.Where(m => m.Value.Number == 0).Select(m => m.DeliveryCount));
        // The delays are 400, 800 and 1600 ms. The library randomizes them, but each delay is at least half of that value.
        var waits = times.Zip(times.Skip(1), (earlier, later) => later - earlier).ToList();
        Assert.All(waits.Zip([200, 400, 800]), w => Assert.True(w.First.TotalMilliseconds >= w.Second,
            $"{w.First.TotalMilliseconds} ms, expected at least {w.Second} ms"));
        Assert.True(group.Received.TakeWhile(m => m.DeliveryCount == 1).Count() > 1, "the later events had to wait for the retry");
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{backoff}", "g") == 0, "no event is pending");
    }

    [Fact]
    public async Task Another_instance_retries_an_event_whose_consumer_died_during_the_backoff()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{orphaned}", 0, 3);
        await using (var first = new RunningGroup<Numbered>(client, Numbered.Topic("{orphaned}"),
            new() { Group = "g", RetryDelay = TimeSpan.FromSeconds(6) }, (_, _)
            => throw new InvalidOperationException("no")))
        {
            await first.ReceivedAsync(3);
        }
        await using var successor = new RunningGroup<Numbered>(client, Numbered.Topic("{orphaned}"),
            new() { Group = "g", MinIdle = TimeSpan.FromMilliseconds(300) });

        await successor.ReceivedAsync(3);
        Assert.All(successor.Received, m => Assert.Equal(2, m.DeliveryCount));
    }

    [Fact]
    public async Task Overdue_retry_runs_no_matter_how_late_it_is()
    {
        // With this clock, a retry can be exactly 1 ms late. The remaining delay is then -1 ms, which .NET treats as infinite.
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, new CoarseClock());
        await client.PublishAsync(Numbered.Topic("{late}"), [new Numbered(1)]);
        var options = new ConsumerGroupOptions
        {
            Group = "g",
            RetryDelay = TimeSpan.FromMilliseconds(1),
            MaxRetryDelay = TimeSpan.FromMilliseconds(8),
            MaxDeliveries = 1000,
        };
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{late}"), options,
            (message, _) => message.DeliveryCount < 40 ? throw new InvalidOperationException("not yet")
            : Task.CompletedTask);

        await Eventually.TrueAsync(async () => group.Received.Count >= 40 && await client.Database.PendingAsync("{late}", "g") == 0,
            "the event is handled");
    }

    [Fact]
    public async Task No_event_is_lost_when_many_events_fail()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.PublishAsync(Numbered.Topic("{outage}"), Enumerable.Range(0, 500).Select(n => new Numbered(n)));
        var healed = false;
        var handled = new ConcurrentDictionary<int, int>();
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{outage}"),
            new() { Group = "g", MaxDeliveries = 1000, RetryDelay = TimeSpan.FromMilliseconds(50),
            MaxRetryDelay = TimeSpan.FromMilliseconds(500) }, (message, _) =>
            {
                if (!Volatile.Read(ref healed))
                {
                    throw new InvalidOperationException("the downstream service is unavailable");
                }
                handled.AddOrUpdate(message.Value.Number, 1, (_, n) => n + 1);
                return Task.CompletedTask;
            });
        await Eventually.TrueAsync(() => group.Received.Count > 1000, "events fail more than once");

        Volatile.Write(ref healed, true);

        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{outage}", "g") == 0, "no event is pending");
        Assert.Equal(500, handled.Count);
        Assert.All(handled.Values, n => Assert.Equal(1, n));
    }

    [Fact]
    public async Task Dead_consumers_are_removed_and_their_pending_events_are_handled()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{names}", 0, 5);
        await client.Database.ReadWithoutAcknowledgingAsync("{names}", "g", "dead", 5);
        await client.Database.ExecuteAsync("XGROUP", "CREATECONSUMER", "{names}", "g", "idle");
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{names}"),
            new() { Group = "g", MinIdle = TimeSpan.FromMilliseconds(300) });

        await Eventually.TrueAsync(
            async () => (await client.Database.StreamConsumerInfoAsync("{names}", "g")).All(c => c.Name is not ("dead" or "idle")),
            "the dead consumers are removed");

        await group.ReceivedAsync(5);
        Assert.Equal(Enumerable.Range(0, 5), group.Received.Numbers());
    }

    [Fact]
    public async Task Consumer_with_pending_entries_is_not_removed_from_the_group()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{kept-name}", 0, 1);
        await using var busy = new RunningGroup<Numbered>(client, Numbered.Topic("{kept-name}"),
            new() { Group = "g" },
            async (_, cancellationToken) =>
            {
                await Task.Delay(Timeout.Infinite, cancellationToken);
            });
        await busy.ReceivedAsync(1);
        await client.Database.ExecuteAsync("XGROUP", "CREATECONSUMER", "{kept-name}", "g", "idle");
        await using var other = new RunningGroup<Numbered>(client, Numbered.Topic("{kept-name}"),
            new() { Group = "g", MinIdle = TimeSpan.FromMilliseconds(300), MaxDeliveries = 1000 }, (_, _)
            => throw new InvalidOperationException("not mine"));
        await Eventually.TrueAsync(
            async () => (await client.Database.StreamConsumerInfoAsync("{kept-name}", "g")).All(c => c.Name != "idle"),
            "a dead consumer without pending events is removed");

        Assert.Equal(1, await client.Database.PendingAsync("{kept-name}", "g"));
    }

    [Fact]
    public async Task Handler_that_ignores_cancellation_does_not_block_shutdown()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{deaf}", 0, 1);
        var never = new TaskCompletionSource();
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{deaf}"),
            new() { Group = "g", DrainTimeout = TimeSpan.FromMilliseconds(100) }, (_, _) => never.Task);
        await group.ReceivedAsync(1);

        await group.StopAsync();

        await group.Completion.WaitAsync(TimeSpan.FromSeconds(30));
        Assert.Equal(1, await client.Database.PendingAsync("{deaf}", "g"));
    }

    [Fact]
    public async Task Shutdown_releases_unstarted_events_at_once_without_counting_a_delivery()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{given-back}", 0, 30);
        await using (var first = new RunningGroup<Numbered>(client, Numbered.Topic("{given-back}"),
            new() { Group = "g", MaxConcurrency = 1, BatchSize = 10, DrainTimeout = TimeSpan.Zero },
            async (_, cancellationToken) =>
            {
                await Task.Delay(Timeout.Infinite, cancellationToken);
            }))
        {
            await first.ReceivedAsync(1);
        }

        await using var next = new RunningGroup<Numbered>(client, Numbered.Topic("{given-back}"),
            new() { Group = "g", MinIdle = TimeSpan.FromHours(1) });
        await next.ReceivedAsync(30);
        Assert.All(next.Received, m => Assert.Equal(1, m.DeliveryCount));
    }

    [Fact]
    public async Task Failed_entry_that_is_deleted_before_it_becomes_a_dead_letter_counts_as_lost()
    {
        await using var host = await TestHost.StartAsync(redis.ConnectionString, app => app
            .ConfigureEvent<Numbered>(events => events.Stream = "{no-letter}")
            .AddHandler<Numbered, DeletingHandler>("g"));

        await host.Events.PublishAsync(new Numbered(0));

        await Eventually.TrueAsync(
            async () => await host.Get<IConsumerGroups>().DescribeAsync("{no-letter}", "g") is { LostEntries: 1, DeadLetters: 0 },
            "the entry counts as lost");
    }

    [Fact]
    public async Task Entry_deleted_while_it_waits_for_a_retry_is_reported_and_frees_its_key()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{dropped}").With(events => events.OrderingKey = _ => "all");
        await client.PublishAsync(topic, [new Numbered(0), new Numbered(1)]);
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" },
            (message, _) => message.Value.Number == 0 ? throw new InvalidOperationException("no") : Task.CompletedTask);
        await group.RetryScheduledAsync(1);

        await client.Database.StreamDeleteAsync(topic.Key, [group.Received.First().EntryId]);
        // This removes the second event from the pending entries, but the queue still has it.
        await client.Database.ExecuteAsync("XGROUP", "DELCONSUMER", topic.Key, "g", "(backlog)");

        await group.AcknowledgedAsync(1);
        Assert.Equal(1, (await client.GroupsOf(topic).DescribeAsync(topic.Name, "g"))!.LostEntries);
        Assert.False(await client.Database.KeyExistsAsync("{dropped}:dead"));
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Backoff_longer_than_MinIdle_is_honored_while_its_instance_is_alive()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{patient}", 0, 1);
        var minIdle = TimeSpan.FromSeconds(3);
        var clock = new WallClock();
        var failed = TimeSpan.Zero;
        await using var failing = new RunningGroup<Numbered>(client, Numbered.Topic("{patient}"),
            new() { Group = "g", MinIdle = minIdle, RetryDelay = 5 * minIdle, MaxRetryDelay = 5 * minIdle },
            (message, _) =>
            {
                if (message.DeliveryCount > 1)
                {
                    return Task.CompletedTask;
                }
                failed = clock.Elapsed;
                throw new InvalidOperationException("once");
            });
        await failing.ReceivedAsync(1);
        await using var other = new RunningGroup<Numbered>(client, Numbered.Topic("{patient}"),
            new() { Group = "g", MinIdle = minIdle });

        await Eventually.TrueAsync(() => failing.Received.Count + other.Received.Count == 2, "one of the two consumers retries the event");

        var waited = clock.Elapsed - failed;
        Assert.True(waited >= 2.5 * minIdle, $"after {waited}");
    }

    private sealed class DeletingHandler(RedisDeployment deployment) : IEventHandler<Numbered>, IGiveUpHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
            => throw new PermanentFailureException("The event is invalid.");

        public Task HandleGiveUpAsync(Numbered message, EventContext context, string reason, CancellationToken cancellationToken)
            => deployment.Database.StreamDeleteAsync(context.Stream, [context.EntryId]);
    }
}
