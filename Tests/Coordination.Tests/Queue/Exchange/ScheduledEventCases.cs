using System.Globalization;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

public abstract class ScheduledEventCases(IRedisFixture redis)
{
    [Fact]
    public async Task Scheduled_event_arrives_once_in_each_group_and_never_early()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{due}");
        await using var first = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });
        await using var second = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });
        await using var other = new RunningGroup<Numbered>(client, topic, new() { Group = "other" });
        var start = DateTimeOffset.UtcNow;

        // The events are due in reverse order.
        await Task.WhenAll(Enumerable.Range(0, 20).Select(
            n => client.StoreOf(topic).WriteAsync(
                tx => tx.Schedule(new Numbered(n), start.AddMilliseconds(1000 - (50 * n)), $"event-{n}"))));

        await Eventually.TrueAsync(() => other.Received.Count == 20 && first.Received.Count + second.Received.Count == 20, "all events arrive");
        Assert.Equal(Enumerable.Range(0, 20), other.Received.Numbers());
        Assert.Equal(Enumerable.Range(0, 20), first.Received.Concat(second.Received).Numbers());
        foreach (var entry in await client.Database.StreamRangeAsync(topic.Key))
        {
            var due = start.AddMilliseconds(1000 - (50 * int.Parse(entry.Fields()["number"], CultureInfo.InvariantCulture)));
            Assert.True(long.Parse(((string)entry.Id!).Split('-')[0], CultureInfo.InvariantCulture) >= due.ToUnixTimeMilliseconds());
        }
        Assert.False(await client.Database.KeyExistsAsync("{due}:schedule"));
        Assert.False(await client.Database.KeyExistsAsync("{due}:scheduled"));
    }

    [Fact]
    public async Task Scheduled_event_can_be_replaced_or_cancelled_by_its_id()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{changed}");
        // These events are due immediately, but stay scheduled until the test starts a consumer.
        await client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(1), TimeSpan.Zero, "replaced"));
        await client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(2), TimeSpan.Zero, "cancelled"));
        await client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(3), TimeSpan.FromHours(1), "earlier"));

        await client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(4), TimeSpan.FromHours(1), "replaced"));
        await client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(5), TimeSpan.Zero, "earlier"));
        await client.StoreOf(topic).WriteAsync(tx => tx.CancelScheduled<Numbered>("cancelled"));
        await client.StoreOf(topic).WriteAsync(tx => tx.CancelScheduled<Numbered>("cancelled"));

        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });
        await group.ReceivedAsync(1);
        await client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(6), TimeSpan.Zero, "last"));
        await Eventually.TrueAsync(() => group.Received.Count > 1, "the last event arrives");
        Assert.Equal([5, 6], group.Received.Select(m => m.Value.Number));
        Assert.Equal(["numbered:replaced"], await client.Database.SortedSetRangeByRankAsync("{changed}:schedule"));
    }

    [Fact]
    public async Task Event_is_scheduled_only_if_its_transaction_commits()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{state}");
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });

        foreach (var number in new[] { 1, 2 })
        {
            await Record.ExceptionAsync(() => client.StoreOf(topic).WriteAsync(tx =>
            {
                tx.Schedule(new Numbered(number), TimeSpan.FromMilliseconds(1));
                ArgumentOutOfRangeException.ThrowIfEqual(number, 2);
            }));
        }

        await client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(3), TimeSpan.FromMilliseconds(2), "event-3"));
        await Eventually.TrueAsync(() => group.Received.Any(m => m.Value.Number == 3), "the last event arrives");
        Assert.Equal([1, 3], group.Received.Numbers());
    }

    [Fact]
    public async Task Scheduled_event_is_delivered_to_the_partition_of_its_partition_key()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("scheduled-parts", 5);
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g", MinIdle = TimeSpan.FromSeconds(3) });

        await Task.WhenAll(Enumerable.Range(0, 20).Select(n => client.StoreOf(topic).WriteAsync(tx => tx.Schedule(
            new Numbered(n), n < 10 ? TimeSpan.FromMilliseconds(n) : TimeSpan.FromHours(1), $"{n % 10}/{n}"))));
        await client.StoreOf(topic).WriteAsync(tx => tx.CancelScheduled<Numbered>("1/11"));
        Assert.Null(await client.Database.SortedSetScoreAsync($"{topic.KeyOf("1")}:schedule", "numbered:1/11"));
        Assert.NotNull(await client.Database.SortedSetScoreAsync($"{topic.KeyOf("2")}:schedule", "numbered:2/12"));

        await Eventually.TrueAsync(() => group.Received.Count == 10, "the events that are due arrive", TimeSpan.FromSeconds(60));
        Assert.Equal(Enumerable.Range(0, 10), group.Received.Numbers());
        Assert.All(group.Received, m => Assert.Equal(topic.KeyOf($"{m.Value.Number}"), m.Context.Stream));
    }

    [Fact]
    public async Task Delayed_event_has_its_due_time_as_its_timestamp()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{occurs}");
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });
        var earliest = DateTimeOffset.UtcNow.AddMilliseconds(300);

        await client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(1), TimeSpan.FromMilliseconds(300)));

        await group.ReceivedAsync(1);
        Assert.InRange(group.Received.Single().Context.OccurredAt, earliest, DateTimeOffset.MaxValue);
    }
}

public sealed class ScheduledEventTests(RedisFixture redis) : ScheduledEventCases(redis), IClassFixture<RedisFixture>;

[Collection(SharedClusterCollection.Name)]
[Trait("Speed", "Long")]
public sealed class ClusterScheduledEventTests(ClusterFixture redis) : ScheduledEventCases(redis);

[Collection(SharedSentinelsCollection.Name)]
[Trait("Speed", "Long")]
public sealed class SentinelScheduledEventTests(SentinelFixture redis) : ScheduledEventCases(redis);
