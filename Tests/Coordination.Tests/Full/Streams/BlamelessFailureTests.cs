using System.Collections.Concurrent;
using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Full.Streams;

/// <summary>Tests which failures count against an event, and which do not.</summary>
public sealed class BlamelessFailureTests(RedisFixture redis) : BlamelessFailureTestBase, IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Dependency_outage_followed_by_a_replica_outage_creates_no_dead_letter()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var client = await TestClient.ConnectAsync(own.ConnectionString, clock);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(50) });
        var (topic, handled, published, isDown) = (Numbered.Topic("{week}"), new ConcurrentDictionary<int, bool>(), 0, true);
        using var measured = new StreamMeasurements(topic.Name);
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g", Durability = Durability.Replica },
            (message, _) => Volatile.Read(ref isDown) ? throw new HttpRequestException("The dependency is unavailable.")
                : Task.FromResult(handled[message.Value.Number] = true), writer);

        await PassAsync(minutes: 30, () => group.Received.Any(m => m.Value.Number == published - 1));
        Assert.Empty(handled);
        Assert.Contains(group.Received, m => m.DeliveryCount > 10);
        var replica = own.Redis[own.Redis.Topology.Replicas[0]];
        replica.Freeze();
        Volatile.Write(ref isDown, false);
        await PassAsync(minutes: 10, () => measured.Sum("redis.stream.handled", "interrupted") > 0);
        replica.Thaw();

        await Eventually.TrueAsync(async () =>
        {
            clock.Advance(TimeSpan.FromSeconds(10));
            return handled.Count == published && await client.PendingAsync(topic) == 0;
        }, "every event is handled");
        Assert.False(await client.Database.KeyExistsAsync("{week}:dead"));

        // Publishes events twice a minute, and lets the group catch up before the clock advances.
        async Task PassAsync(int minutes, Func<bool> hasCaughtUp)
        {
            for (var end = clock.GetUtcNow().AddMinutes(minutes); clock.GetUtcNow() < end; clock.Advance(TimeSpan.FromSeconds(30)))
            {
                await client.AppendNumbersAsync(topic.Name, (published += 2) - 2, 2);
                await Eventually.TrueAsync(() =>
                {
                    clock.Advance(TimeSpan.FromMilliseconds(100));
                    return hasCaughtUp();
                }, "the group tries the new events");
            }
        }
    }

    [Fact]
    public async Task Handler_can_postpone_an_event_without_it_counting_as_a_failed_attempt()
    {
        var (clock, delay) = (new FakeTimeProvider(DateTimeOffset.UtcNow), TimeSpan.FromSeconds(30));
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        await client.AppendNumbersAsync("{later}", 0, 1);
        var times = new ConcurrentQueue<DateTimeOffset>();
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{later}"), new() { Group = "g", MaxDeliveries = 1 }, (_, _) =>
        {
            times.Enqueue(clock.GetUtcNow());
            return times.Count < 3 ? throw new RetryLaterException(delay) : Task.CompletedTask;
        });

        await Eventually.TrueAsync(() =>
        {
            clock.Advance(TimeSpan.FromSeconds(times.IsEmpty ? 0 : 2));
            return times.Count == 3;
        }, "the event is delivered three times");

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
            await group.ReceivedAsync(1);
        }

        var status = (await client.Groups.DescribeAsync(stream, "g"))!;
        Assert.Equal(hasTimeout ? (1L, 0L) : (0L, 1L), (status.DeadLetters, status.Pending));
    }

    [Fact]
    public async Task Crashes_do_not_use_up_the_retries_of_an_event()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await CrashAsync(client, "{survivor}", events: 1, crashes: 5);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{survivor}"),
            new() { Group = "g", Consumer = "c", MaxDeliveries = 3, RetryDelay = s_soon }, (_, _) => throw new IOException("no"));

        await DeadLetterAsync(client, "{survivor}");

        Assert.Equal([6, 7, 8], group.Received.Select(m => m.DeliveryCount));
    }

    [Fact]
    public async Task Crash_during_a_last_attempt_does_not_dead_letter_other_running_events()
    {
        const int Events = 20;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await CrashAsync(client, "{poisoned}", Events, crashes: 3);
        var crash = new TaskCompletionSource<byte[]?[]>();
        // The dump is the state that a crash during the handler of event 5 leaves behind.
        await using (new RunningGroup<Numbered>(client, Numbered.Topic("{poisoned}"), Options(), async (message, _) =>
        {
            await Task.Delay(message.Value.Number == 5 ? TimeSpan.Zero : s_soon, CancellationToken.None);
            if (message.Value.Number == 5)
            {
                crash.SetResult(await Task.WhenAll(
                    client.Database.KeyDumpAsync("{poisoned}"), client.Database.KeyDumpAsync("{poisoned}:attempts:g")));
            }
        }))
        {
            var dumps = await crash.Task.WaitAsync(Eventually.DefaultBound);
            await client.Database.KeyRestoreAsync("{restarted}", dumps[0]!);
            await client.Database.KeyRestoreAsync("{restarted}:attempts:g", dumps[1]!);
        }

        await using var next = new RunningGroup<Numbered>(client, Numbered.Topic("{restarted}"), Options());

        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{restarted}", "g") == 0, "no event is pending");
        Assert.Equal("5", (await DeadLetterAsync(client, "{restarted}")).Fields["number"]);

        static ConsumerGroupOptions Options() => new() { Group = "g", Consumer = "c", MaxDeliveries = 3 };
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
}
