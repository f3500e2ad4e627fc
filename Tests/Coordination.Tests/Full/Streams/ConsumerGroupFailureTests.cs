using System.Globalization;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Full.Streams;

public sealed class ConsumerGroupFailureTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_soon = TimeSpan.FromMilliseconds(300);

    [Fact]
    public async Task Failed_event_is_redelivered_with_a_delivery_count_of_two()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{retried}", 1, 1);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{retried}"), new() { Group = "g", RetryDelay = s_soon },
            (message, _) => message.DeliveryCount == 1 ? throw new InvalidOperationException("the first time")
            : Task.CompletedTask);

        await group.ReceivedAsync(2);

        Assert.Equal([1, 2], group.Received.Select(m => m.DeliveryCount));
        Assert.Single(group.Received.Select(m => (m.EventId, m.EntryId, m.Value)).Distinct());
        await group.AcknowledgedAsync(1);
        Assert.Equal(0, await client.Database.PendingAsync("{retried}", "g"));
        Assert.False(await client.Database.KeyExistsAsync("{retried}:dead"));
    }

    [Fact]
    public async Task Event_becomes_a_dead_letter_after_MaxDeliveries_failures()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{poison}", 7, 1);
        var original = (await client.Database.StreamRangeAsync("{poison}")).Single();
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{poison}"),
            new() { Group = "g", RetryDelay = s_soon, MaxDeliveries = 3 }, (_, _) => throw new InvalidOperationException("always"));

        await group.DeadLetteredAsync(1);
        Assert.True(await client.Database.KeyExistsAsync("{poison}:dead"));

        var dead = (await client.Database.StreamRangeAsync("{poison}:dead")).Single().Fields();
        Assert.Equal([1, 2, 3], group.Received.Select(m => m.DeliveryCount));
        Assert.Equal("g", dead["dead_group"]);
        Assert.Equal(original.Id, dead["dead_entry_id"]);
        Assert.Equal("failed in 3 deliveries, the last time with InvalidOperationException: always", dead["dead_reason"]);
        Assert.Equal("3", dead["dead_deliveries"]);
        Assert.Contains(nameof(ConsumerGroupFailureTests), dead["dead_stack_trace"], StringComparison.Ordinal);
        Assert.True(long.Parse(dead["dead_at_ms"], CultureInfo.InvariantCulture) > 1_700_000_000_000);
        Assert.Equal(original.Fields(), dead.Where(f => !f.Key.StartsWith("dead_", StringComparison.Ordinal)).ToDictionary());
        Assert.Equal(0, await client.Database.PendingAsync("{poison}", "g"));
    }

    [Fact]
    public async Task Event_that_keeps_crashing_its_consumers_becomes_a_dead_letter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{lethal}", 1, 1);
        var options = new ConsumerGroupOptions
        {
            Group = "g", MaxDeliveries = 3, MinIdle = TimeSpan.FromMilliseconds(500), DrainTimeout = TimeSpan.Zero,
        };
        List<Task> crashes = [];
        for (var life = 1; life <= 4; life++)
        {
            var group = new RunningGroup<Numbered>(client, Numbered.Topic("{lethal}"), options, (_, token) => Task.Delay(-1, token));
            await group.ReceivedAsync(1);
            Assert.Equal(life, group.Received.Single().DeliveryCount);
            group.IsCutOff = true;
            crashes.Add(group.DisposeAsync().AsTask());
        }

        await using var last = new RunningGroup<Numbered>(client, Numbered.Topic("{lethal}"), options);

        await last.DeadLetteredAsync(1);
        Assert.Empty(last.Received);
        var dead = (await client.Database.StreamRangeAsync("{lethal}:dead")).Single().Fields();
        Assert.Equal(("not handled in 4 deliveries", "4"), (dead["dead_reason"], dead["dead_deliveries"]));
        await Task.WhenAll(crashes);
    }

    [Fact]
    public async Task Entry_stays_pending_until_it_can_be_written_to_the_dead_letter_stream()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync("{blocked}:dead", "not a stream");
        await client.Database.StreamAddAsync("{blocked}", "a", "b");
        await client.AppendNumbersAsync("{blocked}", 1, 1);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{blocked}"),
            new() { Group = "g", MaxConcurrency = 1, RetryDelay = s_soon });
        await group.ReceivedAsync(1);
        await group.AcknowledgedAsync(1);
        await Eventually.TrueAsync(() => group.Consumer.Problems.Any(), "the group reports the refused dead letter");
        Assert.Equal(1, await client.Database.PendingAsync("{blocked}", "g"));
        await client.Database.KeyDeleteAsync("{blocked}:dead");

        await group.DeadLetteredAsync(1);
        Assert.Equal(1, await client.Database.StreamLengthAsync("{blocked}:dead"));
        Assert.Equal(0, await client.Database.PendingAsync("{blocked}", "g"));
    }
}
