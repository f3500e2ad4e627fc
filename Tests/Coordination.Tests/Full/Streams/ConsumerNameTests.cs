using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Full.Streams;

public sealed class ConsumerNameTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Instances_in_one_process_get_unique_names_and_handle_no_event_twice()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var options = new ConsumerGroupOptions { Group = "g", MaxConcurrency = 20, BatchSize = 1 };
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await client.AppendNumbersAsync("{own-names}", 0, 20);
        await using var one = new RunningGroup<Numbered>(client, Numbered.Topic("{own-names}"), options, HandleAsync);
        await one.ReceivedAsync(20);

        // At startup, a consumer continues with the pending events that belong to its name. Without unique names, this consumer would take
        // the first consumer's events.
        await using var other = new RunningGroup<Numbered>(client, Numbered.Topic("{own-names}"), options, HandleAsync);
        // Appends more events than the first instance can read ahead.
        await client.AppendNumbersAsync("{own-names}", 20, 20);
        await other.ReceivedAsync(1);
        gate.SetResult();

        // Nothing is pending between two reads either, so that alone does not show that all events were delivered.
        await Eventually.TrueAsync(() => one.Received.Concat(other.Received).Count() >= 40, "all events have arrived");
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{own-names}", "g") == 0, "no event is pending");
        Assert.Equal(Enumerable.Range(0, 40), one.Received.Concat(other.Received).Numbers());
        Assert.Equal(2, (await client.Database.StreamConsumerInfoAsync("{own-names}", "g")).Length);

        async Task HandleAsync(Delivered<Numbered> message, CancellationToken cancellationToken)
        {
            await gate.Task.WaitAsync(cancellationToken);
        }
    }

    [Fact]
    public async Task Two_running_instances_with_the_same_name_both_detect_the_conflict()
    {
        using var measured = new StreamMeasurements("{one-name}");
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var one = new RunningGroup<Numbered>(client, Numbered.Topic("{one-name}"), Stable());
        await using var other = new RunningGroup<Numbered>(client, Numbered.Topic("{one-name}"), Stable());

        await Eventually.TrueAsync(() => measured.Sum("redis.stream.shared_names") == 2, "each instance has detected the other");
        // If both instances die, nobody deletes the list.
        Assert.NotNull(await client.Database.KeyTimeToLiveAsync("{one-name}:instances:g"));
    }

    [Fact]
    public async Task Dead_instance_with_the_same_name_is_not_reported_as_a_conflict()
    {
        using var measured = new StreamMeasurements("{heir}");
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var died = (long)((RedisResult[])(await client.Database.ExecuteAsync("TIME"))!)[0] * 1000;
        await client.Database.HashSetAsync("{heir}:instances:g", "predecessor", $"{died} stable");
        await using var heir = new RunningGroup<Numbered>(client, Numbered.Topic("{heir}"), Stable());

        await Eventually.TrueAsync(async () => !await client.Database.HashExistsAsync("{heir}:instances:g", "predecessor"),
            "the consumer is removed");
        Assert.Equal(0, measured.Sum("redis.stream.shared_names"));

        await heir.StopAsync();
        await heir.Completion;
        Assert.False(await client.Database.KeyExistsAsync("{heir}:instances:g"));
    }

    [Fact]
    public async Task Stopped_instance_sends_no_more_heartbeats()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var options = Stable();
        options.MinIdle = TimeSpan.FromMilliseconds(300);
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic("{left}"), options);
        await Eventually.TrueAsync(() => client.Database.KeyExistsAsync("{left}:instances:g"), "the consumer is registered");

        // Pauses writes while the instance removes itself from the list. Its heartbeat becomes due several times in the meantime, but must
        // not add the instance again.
        await client.Database.ExecuteAsync("CLIENT", "PAUSE", 1500, "WRITE");
        await group.StopAsync();
        await group.Completion;

        await using var behind = await TestClient.ConnectAsync(redis.ConnectionString);
        await behind.Database.StringSetAsync("left:behind", 1);
        Assert.False(await client.Database.KeyExistsAsync("{left}:instances:g"));
    }

    private static ConsumerGroupOptions Stable() => new() { Group = "g", Consumer = "stable", MinIdle = TimeSpan.FromSeconds(3) };
}
