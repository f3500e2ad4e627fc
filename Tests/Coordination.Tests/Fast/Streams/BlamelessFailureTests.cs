using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Fast.Streams;

/// <summary>Tests which failures count against an event, and which do not.</summary>
public sealed class BlamelessFailureTests(RedisFixture redis) : BlamelessFailureTestBase, IClassFixture<RedisFixture>
{
    [Fact]
    public void Default_retries_last_longer_than_an_hour_even_with_the_shortest_delays()
    {
        var options = new ConsumerGroupOptions();

        var seconds = Enumerable.Range(0, options.MaxDeliveries - 1)
            .Sum(retry => Math.Min(options.RetryDelay.TotalSeconds * Math.Pow(2, retry), options.MaxRetryDelay.TotalSeconds) / 2);

        Assert.True(seconds > 3600, $"{seconds} s");
    }

    [Fact]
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

    [Fact]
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
}
