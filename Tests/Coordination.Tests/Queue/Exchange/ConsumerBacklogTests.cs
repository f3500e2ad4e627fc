using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

/// <summary>Tests consumers that have more work than memory, in Redis or in their process.</summary>
public sealed class ConsumerBacklogTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [Trait("Speed", "Fast")]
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
    [Trait("Speed", "Fast")]
    [InlineData(2, null)]
    [InlineData(null, 100.0)]
    public Task Backlog_drains_when_Redis_is_out_of_memory_and_concurrency_is_limited(int? concurrency, double? rate)
        => DrainAsync(new() { Group = "g", MaxGroupConcurrency = concurrency, MaxGroupRate = rate }, _ => Task.CompletedTask);

    [Fact]
    [Trait("Speed", "Fast")]
    public Task Backlog_drains_when_Redis_is_out_of_memory_and_the_handler_writes_a_new_type()
        => DrainAsync(new() { Group = "g" }, context => context.CommitAsync(tx => tx.Set("a", new Numbered(1))));

    [Fact]
    [Trait("Speed", "Fast")]
    public Task Backlog_drains_when_Redis_is_out_of_memory_and_the_handler_needs_a_lock()
        => DrainAsync(new() { Group = "g" }, context => context.CommitAsync(tx => tx.Delete<Numbered>("a"), new() { Locks = ["lock:a"] }));

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Overdue_events_count_as_lag()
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
    }

    [Fact]
    [Trait("Speed", "Fast")]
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
    [Trait("Speed", "Fast")]
    public async Task Failed_events_wait_in_Redis_and_are_not_retried_early()
    {
        const int Events = 60;
        var day = TimeSpan.FromDays(1);
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{overflow}", 0, Events + 1);

        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{overflow}"),
            new() { Group = "g", RetryDelay = day, MaxRetryDelay = day },
            (message, _) => message.Value.Number < Events ? throw new TimeoutException() : Task.CompletedTask);

        await group.RetryScheduledAsync(Events);
        await group.AcknowledgedAsync(1);
        Assert.Equal(0, await client.Database.PendingOfAsync("{overflow}", "g", group.Name));
        Assert.True(await client.Groups.DescribeAsync("{overflow}", "g") is { Lag: 0, Pending: Events });
        Assert.Equal(Events + 1, group.Received.Count);
    }

    [Fact]
    public async Task Large_events_after_small_ones_are_not_read_far_ahead()
    {
        const int Size = 512 * 1024;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var (topic, most) = (new TestTopic<Said>("{mixed}"), 0L);
        await client.PublishAsync(topic, Enumerable.Range(0, 324).Select(n => new Said("small", n)));
        for (var i = 0; i < 60; i++)
        {
            await client.PublishAsync(topic, new Said(new string('x', Size), i));
        }
        var firstLarge = (await client.Database.StreamRangeAsync("{mixed}", count: 325))[^1].Id;

        await using var group = new RunningGroup<Said>(client, topic, new() { Group = "g", MaxConcurrency = 1 }, async (message, _) =>
        {
            var first = message.Value.Text == "small" ? firstLarge : (RedisValue)message.Context.EntryId;
            most = Math.Max(most, await client.Database.PendingFromAsync("{mixed}", "g", first));
        });

        await group.ReceivedAsync(384);
        Assert.InRange(most * Size, 1, 8 * 1024 * 1024);
    }

    /// <summary>Fills a server, and waits until a group has handled all its events.</summary>
    private static async Task DrainAsync(ConsumerGroupOptions options, Func<EventContext, Task> handleAsync)
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = Numbered.Topic("{full}");
        options.CommitInDefaultPartition<Numbered>();
        await client.PublishAsync(topic, new Numbered(0));
        await client.AppendNumbersAsync("{full}", 1, 19);
        await client.Groups.CreateAsync("{full}", "g", StartPosition.Beginning);
        await client.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", 1);

        await using var group = new RunningGroup<Numbered>(client, topic, options, (message, _) => handleAsync(message.Context));

        await Eventually.TrueAsync(
            async () => await client.Groups.DescribeAsync("{full}", "g") is { Lag: 0, Pending: 0, DeadLetters: 0 }, "all are handled");
    }
}
