using AspireRedis.Coordination.Streams.Consuming;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Fast.Streams;

/// <summary>Tests consumers that have more work than memory, in Redis or in their process.</summary>
public sealed class ConsumerBacklogTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Backlog_drains_when_Redis_is_out_of_memory(int partitions)
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = Numbered.Topic("full", partitions);
        var (store, groups) = (client.StoreOf(topic), client.GroupsOf(topic));
        await groups.CreateAsync("full", "g", StartPosition.Beginning);
        for (var number = 0; number < 10; number++)
        {
            await store.WriteAsync(tx => tx.Schedule(new Numbered(number), TimeSpan.Zero));
        }
        await client.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", 1);
        await Assert.ThrowsAsync<TransactionRejectedException>(() => client.PublishAsync(topic, new Numbered(0)));

        // Each handler publishes a second event, whose handler fails.
        await using var group = new RunningGroup<Numbered>(client, topic,
            new() { Group = "g", DeleteHandled = true, Durability = Durability.Replica },
            (message, token) => message.Value.Number < 10
                ? message.Context.CommitAsync(tx => tx.Publish(new Numbered(message.Value.Number + 10)), token)
                : throw new PermanentFailureException("no"));

        await Eventually.TrueAsync(async () => await groups.DescribeAsync("full", "g") is { DeadLetters: 10, Pending: 0 }, "all events are finished");
        Assert.Equal(Enumerable.Range(0, 20), group.Received.Numbers());
    }

    [Theory]
    [InlineData(2, null)]
    [InlineData(null, 100.0)]
    public Task Backlog_drains_when_Redis_is_out_of_memory_and_concurrency_is_limited(int? concurrency, double? rate)
        => DrainAsync(new() { Group = "g", MaxGroupConcurrency = concurrency, MaxGroupRate = rate }, _ => Task.CompletedTask);

    [Fact]
    public Task Backlog_drains_when_Redis_is_out_of_memory_and_the_handler_writes_a_new_type()
        => DrainAsync(new() { Group = "g" }, context => context.CommitAsync(tx => tx.Set("a", new Numbered(1))));

    [Fact]
    public Task Backlog_drains_when_Redis_is_out_of_memory_and_the_handler_needs_a_lock()
        => DrainAsync(new() { Group = "g" }, context => context.CommitAsync(tx => tx.Delete<Numbered>("a"), new() { Locks = ["lock:a"] }));

    [Fact]
    public async Task Overdue_events_count_as_lag_and_can_be_listed()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var (topic, past) = (Numbered.Topic("overdue", 2), DateTimeOffset.FromUnixTimeSeconds(1_700_000_000));
        var groups = client.GroupsOf(topic);
        await groups.CreateAsync("overdue", "g", StartPosition.Beginning);
        for (var number = 0; number < 10; number++)
        {
            await client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(number), past.AddYears(number < 7 ? -number : 100), $"{number}"));
        }

        Assert.Equal(7, (await groups.DescribeAsync("overdue", "g"))!.Lag);
        Assert.Equal(10, await groups.CountScheduledAsync("overdue"));
        Assert.Equal(
            [new("numbered", "6", past.AddYears(-6)), new("numbered", "5", past.AddYears(-5)), new("numbered", "4", past.AddYears(-4))],
            await groups.ListScheduledAsync("overdue", 3));
    }

    [Fact]
    public async Task List_of_scheduled_events_continues_after_its_cursor()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var (topic, due) = (Numbered.Topic("{paged}"), DateTimeOffset.UtcNow.AddDays(1));
        for (var number = 0; number < 3; number++)
        {
            await client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(number), due, $"{number}"));
        }
        var all = await CursorsAsync(null);

        Assert.Equal([all[1], all[2]], await CursorsAsync(all[0]));

        ValueTask<string[]> CursorsAsync(string? after) => new EventBrowser(client.Deployment, topic.Types)
            .ReadAsync(new("{paged}", null, EventState.Scheduled, after), default).Select(row => row.Cursor).Take(4).ToArrayAsync();
    }

    [Fact]
    public async Task Consumer_stops_reading_at_MaxPending_and_does_not_retry_events_early()
    {
        const int Events = 60;
        var (clock, day) = (new FakeTimeProvider(DateTimeOffset.UtcNow), TimeSpan.FromDays(1));
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        await client.AppendNumbersAsync("{overflow}", 0, Events);
        var isDown = true;
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{overflow}"),
            new() { Group = "g", BatchSize = 1, MaxPending = 50, RetryDelay = day, MaxRetryDelay = day, MinIdle = TimeSpan.FromHours(1) },
            (_, _) => Volatile.Read(ref isDown) ? throw new TimeoutException() : Task.CompletedTask);
        await group.RetryScheduledAsync(50);
        var pending = await client.Database.StreamPendingMessagesAsync("{overflow}", "g", Events, RedisValue.Null);
        Assert.Equal(50, pending.Count(entry => entry.DeliveryCount == 1));
        Assert.Equal((50, 10), (group.Received.Count, (await client.Groups.DescribeAsync("{overflow}", "g"))!.Lag));

        Volatile.Write(ref isDown, false);

        await Eventually.TrueAsync(async () =>
        {
            clock.Advance(TimeSpan.FromHours(3));
            return await client.Groups.DescribeAsync("{overflow}", "g") is { Lag: 0, Pending: 0, DeadLetters: 0 };
        }, "all events are handled");
        Assert.Equal(Events, group.Received.Numbers().Distinct().Count());
    }

    [Fact]
    public async Task Handled_event_frees_its_payload_while_awaiting_acknowledgement()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{unacknowledged}");
        using var handlers = new SemaphoreSlim(1);
        var group = new GroupContext(client.Deployment, topic.Part, "c", new(), TimeProvider.System, NullLogger.Instance)
        {
            Marks = client.MarksOf(topic),
            Handlers = handlers,
        };
        var inFlight = new InFlightEntries(TimeProvider.System, 10);
        var entry = inFlight.Add([new StreamEntryReply("1-1", topic.Encode(new Numbered(1), "event"))])[0];
        entry.Value = new Numbered(1);

        await new Acknowledger(group, inFlight).AddAsync(entry);

        Assert.Empty(entry.Fields);
        Assert.Null(entry.Value);
    }

    /// <summary>Fills a server, and waits until a group has handled all its events.</summary>
    private static async Task DrainAsync(ConsumerGroupOptions options, Func<EventContext, Task> handleAsync)
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = Numbered.Topic("{full}");
        await client.PublishAsync(topic, new Numbered(0));
        await client.AppendNumbersAsync("{full}", 1, 19);
        await client.Groups.CreateAsync("{full}", "g", StartPosition.Beginning);
        await client.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", 1);

        await using var group = new RunningGroup<Numbered>(client, topic, options, (message, _) => handleAsync(message.Context));

        await Eventually.TrueAsync(
            async () => await client.Groups.DescribeAsync("{full}", "g") is { Lag: 0, Pending: 0, DeadLetters: 0 }, "all are handled");
    }
}
