using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Long.Streams;

public sealed class ConsumerGroupTakeoverTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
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
