using System.Collections.Concurrent;
using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Tests which failures count against an event, and which do not.</summary>
public sealed class BlamelessFailureTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_soon = TimeSpan.FromMilliseconds(10);

    [Fact]
    [Trait("Speed", "Fast")]
    public void Default_retries_last_longer_than_an_hour_even_with_the_shortest_delays()
    {
        var options = new ConsumerGroupOptions();

        var seconds = Enumerable.Range(0, options.MaxDeliveries - 1)
            .Sum(retry => Math.Min(options.RetryDelay.TotalSeconds * Math.Pow(2, retry), options.MaxRetryDelay.TotalSeconds) / 2);

        Assert.True(seconds > 3600, $"{seconds} s");
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Redis_outage_in_a_handler_does_not_count_as_a_failed_attempt()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{inside}", 0, 1);
        var outages = new Queue<Exception>([new NotDurableException(1, 0, s_soon, RedisResult.Create(1)),
            new InvalidOperationException("wrapped", new RedisUnavailableException(new IOException())), new IOException("its own")]);
        await using var group = new RunningGroup<Numbered>(
            client, Numbered.Topic("{inside}"), new() { Group = "g", MaxDeliveries = 1, RetryDelay = s_soon }, (_, _) => throw outages.Dequeue());

        var letter = await DeadLetterAsync(client, "{inside}");

        Assert.Equal("failed in 1 deliveries, the last time with IOException: its own", letter.Reason);
        Assert.Equal([1, 1, 1], group.Received.Select(m => m.DeliveryCount));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Outage_of_another_Redis_counts_as_a_failed_attempt(bool throughLibrary)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var cacheServer = await OwnServers.StartAsync();
        await using var cache = await TestClient.ConnectAsync($"{cacheServer.ConnectionString},asyncTimeout=200");
        cache.Shard.RetryTimeout = s_soon;
        cacheServer.Server.Kill();
        var stream = $"{{other-{throughLibrary}}}";
        await client.AppendNumbersAsync(stream, 0, 1);

        await using var group = new RunningGroup<Numbered>(
            client,
            Numbered.Topic(stream),
            new() { Group = "g", MaxDeliveries = 2, RetryDelay = s_soon },
            (_, token) => throughLibrary ? cache.Groups.DescribeAsync("{any}", "g", token) : cache.Database.StringGetAsync("price"));

        Assert.StartsWith("failed in 2 deliveries", (await DeadLetterAsync(client, stream)).Reason, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Shutdown_that_cancels_a_handler_does_not_count_as_a_failed_attempt()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{deployed}", 0, 1);
        for (var deployment = 0; deployment < 4; deployment++)
        {
            await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{deployed}"),
                new() { Group = "g", MaxDeliveries = 1, DrainTimeout = TimeSpan.Zero }, WaitForEverAsync);

            await group.ReceivedAsync(1);
            Assert.Equal(1, group.Received.Single().DeliveryCount);
        }
    }

    [Fact]
    public async Task Dependency_outage_followed_by_a_replica_outage_creates_no_dead_letter()
    {
        const int Events = 20;
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(200) });
        using var measured = new StreamMeasurements("{week}");
        var replica = own.Redis[own.Redis.Topology.Replicas[0]];
        var options = new ConsumerGroupOptions { Group = "g", Durability = Durability.Replica, MaxDeliveries = 2 };

        // After its first failure, each event has only one delivery left.
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{week}"), options,
            (message, _) => message.DeliveryCount == 1 ? throw new HttpRequestException() : Task.CompletedTask, writer);
        await client.AppendNumbersAsync("{week}", 0, Events);
        await group.RetryScheduledAsync(Events);
        replica.Freeze();
        await client.AppendNumbersAsync("{week}", Events, 1);
        await Eventually.TrueAsync(() => measured.Sum("redis.stream.failures") > 5, "several calls miss the replica");
        replica.Thaw();

        await group.AcknowledgedAsync(Events + 1);
        Assert.False(await client.Database.KeyExistsAsync("{week}:dead"));
    }

    [Fact]
    public async Task Handler_can_postpone_an_event_without_it_counting_as_a_failed_attempt()
    {
        var (clock, delay) = (TimeProvider.System, TimeSpan.FromMilliseconds(300));
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        await client.AppendNumbersAsync("{later}", 0, 1);
        var times = new ConcurrentQueue<DateTimeOffset>();
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{later}"), new() { Group = "g", MaxDeliveries = 1 }, (_, _) =>
        {
            times.Enqueue(clock.GetUtcNow());
            return times.Count < 3 ? throw new RetryLaterException(delay) : Task.CompletedTask;
        });

        await group.AcknowledgedAsync(1);

        Assert.All(times.Zip(times.Skip(1), (one, next) => next - one), waited => Assert.True(waited >= delay, $"{waited}"));
        Assert.Equal([1, 1, 1], group.Received.Select(m => m.DeliveryCount));
    }

    [Fact]
    public async Task Handler_that_times_out_fails_and_its_dead_letter_keeps_the_trace()
    {
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        var limit = TimeSpan.FromSeconds(30);
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        using var request = new Activity("request").Start();
        await client.AppendNumbersAsync("{slow}", 0, 1);
        var options = new ConsumerGroupOptions { Group = "g", MaxDeliveries = 2, RetryDelay = s_soon, HandlerTimeout = limit };
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{slow}"), options, (message, token) =>
        {
            // The limit must not pass earlier, while the consumer still reads the marks of a repeated event.
            clock.Advance(limit);
            return WaitForEverAsync(message, token);
        });

        await Eventually.TrueAsync(() =>
        {
            clock.Advance(s_soon);
            return group.Received.Count == 2;
        }, "the event is delivered twice");
        var letter = await DeadLetterAsync(client, "{slow}");

        Assert.StartsWith("failed in 2 deliveries, the last time with TimeoutException", letter.Reason, StringComparison.Ordinal);
        Assert.Contains(nameof(WaitForEverAsync), letter.StackTrace, StringComparison.Ordinal);
        Assert.Equal(request.TraceId.ToString(), letter.TraceId);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Event_is_not_acknowledged_when_its_handler_returns_after_cancellation(bool hasTimeout)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var stream = $"{{returning-{hasTimeout}}}";
        await client.AppendNumbersAsync(stream, 0, 1);
        await using (var group = new RunningGroup<Numbered>(client, Numbered.Topic(stream),
            hasTimeout ? new() { Group = "g", MaxDeliveries = 1, HandlerTimeout = s_soon } : new() { Group = "g", DrainTimeout = s_soon },
            (_, token) => Task.WhenAny(Task.Delay(Timeout.Infinite, token))))
        {
            await (hasTimeout ? group.DeadLetteredAsync(1) : group.ReceivedAsync(1));
        }

        var status = (await client.Groups.DescribeAsync(stream, "g"))!;
        Assert.Equal(hasTimeout ? (1L, 0L) : (0L, 1L), (status.DeadLetters, status.Lag!.Value));
    }

    [Fact]
    public async Task Crashes_do_not_use_up_the_retries_of_an_event()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await CrashAsync(client, "{survivor}", events: 1, crashes: 5);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{survivor}"),
            new() { Group = "g", MaxDeliveries = 3, RetryDelay = s_soon, MinIdle = TimeSpan.FromSeconds(2) },
            (_, _) => throw new IOException("no"));

        await DeadLetterAsync(client, "{survivor}");

        Assert.Equal([6, 7, 8], group.Received.Select(m => m.DeliveryCount));
    }

    [Fact]
    public async Task Crash_during_a_last_attempt_does_not_dead_letter_other_running_events()
    {
        const int Events = 20;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await CrashAsync(client, "{poisoned}", Events, crashes: 3);
        RunningGroup<Numbered>? crashing = null;
        await using var first = crashing = new(client, Numbered.Topic("{poisoned}"), Options(), async (message, _) =>
        {
            crashing!.IsCutOff |= message.Value.Number == 5;
            await Task.Delay(s_soon, CancellationToken.None);
        });
        await Eventually.TrueAsync(() => first.IsCutOff, "event 5 has crashed its instance");

        await using var next = new RunningGroup<Numbered>(client, Numbered.Topic("{poisoned}"), Options());

        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{poisoned}", "g") == 0, "no event is pending");
        Assert.Equal("5", (await DeadLetterAsync(client, "{poisoned}")).Fields["number"]);
        first.IsCutOff = false;

        static ConsumerGroupOptions Options()
            => new() { Group = "g", MaxDeliveries = 3, MinIdle = TimeSpan.FromSeconds(2), RetryDelay = s_soon };
    }

    /// <summary>Appends events, and delivers them several times to the consumer c, which never reports a result.</summary>
    private static async Task CrashAsync(TestClient client, string stream, int events, int crashes)
    {
        await client.AppendNumbersAsync(stream, 0, events);
        await client.Database.ReadWithoutAcknowledgingAsync(stream, "g", "c", events);
        var ids = Array.ConvertAll(await client.Database.StreamRangeAsync(stream), entry => entry.Id);
        for (var crash = 1; crash < crashes; crash++)
        {
            await client.Database.StreamClaimAsync(stream, "g", "c", 0, ids);
        }
    }

    private static async Task WaitForEverAsync(Delivered<Numbered> message, CancellationToken cancellationToken)
        => await Task.Delay(Timeout.Infinite, cancellationToken);

    private static async Task<DeadLetter> DeadLetterAsync(TestClient client, string stream)
    {
        await Eventually.TrueAsync(() => client.Database.KeyExistsAsync($"{stream}:dead"), "there is a dead letter");
        return Assert.Single((await client.DeadLetters.ListAsync(stream)).Items);
    }
}
