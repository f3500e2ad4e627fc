using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Full.Streams;

public sealed class ScheduledEventFaultTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    /// <summary>Disconnects the consumer before one of its commands. The consumer needs three scripts to publish all events.</summary>
    [Theory]
    [InlineData(4)]
    [InlineData(5)]
    [InlineData(6)]
    [InlineData(7)]
    public async Task Scheduled_event_arrives_once_even_if_a_consumer_dies_while_publishing_it(int commands)
    {
        var topic = Numbered.Topic($"{{dying-{commands}}}");
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await Task.WhenAll(Enumerable.Range(0, 250).Select(
            n => client.EventsOf(topic).ScheduleAsync(new Numbered(n), TimeSpan.Zero, $"event-{n}")));
        using var proxy = new FaultyProxy(redis.ConnectionString);
        proxy.CrashAfter(commands, topic.Key);
        await using var dying = await TestClient.ConnectAsync(proxy.ConnectionString);
        await using var victim = new RunningGroup<Numbered>(dying, topic, new() { Group = "victim" });
        await proxy.Crashed.WaitAsync(TimeSpan.FromSeconds(30));

        await using var survivor = new RunningGroup<Numbered>(client, topic, new() { Group = "survivor" });

        await survivor.ReceivedAsync(250);
        Assert.Equal(Enumerable.Range(0, 250), survivor.Received.Numbers());
        Assert.Equal(250, await client.Database.StreamLengthAsync(topic.Key));
    }

    [Fact]
    public async Task Consumer_wakes_for_an_earlier_scheduled_event_and_polls_every_five_seconds()
    {
        // The consumer's clock is stopped, so it never polls on its own.
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var consumer = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{woken}");
        await client.EventsOf(topic).ScheduleAsync(new Numbered(0), TimeSpan.FromHours(1), "later");
        await using var group = new RunningGroup<Numbered>(consumer, topic, new() { Group = "g" });
        for (var number = 1; number <= 5; number++)
        {
            await client.EventsOf(topic).ScheduleAsync(new Numbered(number), TimeSpan.Zero, $"event-{number}");
            await group.ReceivedAsync(number);
        }

        // Retries, because the last message can cause an extra poll.
        await Eventually.HoldsAsync(
            async () =>
            {
                var polls = await client.CallsAsync("zrange");
                for (var round = 1; round <= 3; round++)
                {
                    clock.Advance(TimeSpan.FromSeconds(4));
                    Assert.Equal(polls, await client.CallsAsync("zrange"));
                    clock.Advance(TimeSpan.FromSeconds(1));
                    // Each poll reads the events that are due, and then the time of the next one.
                    polls += 2;
                    await Eventually.TrueAsync(
                        async () => await client.CallsAsync("zrange") >= polls, "the consumer polls", TimeSpan.FromSeconds(10));
                    Assert.Equal(polls, await client.CallsAsync("zrange"));
                }
            },
            "the consumer polls every five seconds", TimeSpan.FromMinutes(1));
    }
}
