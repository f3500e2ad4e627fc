using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Long.Streams;

public sealed class ConsumerGroupRetryTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Backoff_longer_than_MinIdle_is_honored_while_its_instance_is_alive()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{patient}", 0, 1);
        var minIdle = TimeSpan.FromSeconds(3);
        var failed = 0L;
        await using var failing = new RunningGroup<Numbered>(client, Numbered.Topic("{patient}"),
            new() { Group = "g", MinIdle = minIdle, RetryDelay = 5 * minIdle, MaxRetryDelay = 5 * minIdle },
            (message, _) =>
            {
                if (message.DeliveryCount > 1)
                {
                    return Task.CompletedTask;
                }
                failed = Stopwatch.GetTimestamp();
                throw new InvalidOperationException("once");
            });
        await failing.ReceivedAsync(1);
        await using var other = new RunningGroup<Numbered>(client, Numbered.Topic("{patient}"),
            new() { Group = "g", MinIdle = minIdle });

        await Eventually.TrueAsync(() => failing.Received.Count + other.Received.Count == 2, "one of the two consumers retries the event");

        var waited = Stopwatch.GetElapsedTime(failed);
        Assert.True(waited >= 2.5 * minIdle, $"after {waited}");
    }
}
