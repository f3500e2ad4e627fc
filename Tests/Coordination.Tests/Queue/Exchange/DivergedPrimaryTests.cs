using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

/// <summary>
/// Tests two events that have the same stream ID after a failover. The old primary assigned the ID to an event that was never replicated,
/// and the new primary assigned the same ID to another event.
/// </summary>
public sealed class DivergedPrimaryTests
{
    private const string Id = "4102444800000-7";

    /// <summary>Specifies the result of the lost event's handler.</summary>
    public enum Ending
    {
        Handled,
        DeadLetter,
        Retry,
    }

    [Theory]
    [InlineData(Ending.Handled, false)]
    [InlineData(Ending.Handled, true)]
    [InlineData(Ending.DeadLetter, false)]
    [InlineData(Ending.Retry, false)]
    public async Task Event_that_reuses_an_id_lost_in_a_failover_stays_pending_until_handled(Ending ending,
        bool deleteHandled)
    {
        var stream = $"{{diverged-{ending}-{deleteHandled}}}";
        using var measured = new StreamMeasurements(stream);
        await using var old = await OwnServers.StartAsync();
        await using var promoted = await OwnServers.StartAsync();
        await using var before = await TestClient.ConnectAsync(old.ConnectionString);
        await using var after = await TestClient.ConnectAsync(promoted.ConnectionString);
        var current = (Client: before, Options: Options(old));
        await using var client = new TestClient(
            new RedisDeployment(() => current.Client.Connection, () => current.Options), TimeProvider.System);
        var (lost, ended) = (NewGate(), NewGate());
        var lostToken = CancellationToken.None;
        var options = new ConsumerGroupOptions
        {
            Group = "g",
            DeleteHandled = deleteHandled,
            MaxDeliveries = ending == Ending.DeadLetter ? 1 : 10,
            RetryDelay = TimeSpan.FromMilliseconds(50),
        };
        await using var group = new RunningGroup<Numbered>(client, Numbered.Topic(stream), options, async (message, token) =>
        {
            if (message.Value.Number == 2)
            {
                lostToken = token;
            }

            await (message.Value.Number switch { 2 => lost.Task, 3 => ended.Task, _ => Task.CompletedTask });
            if (message.Value.Number == 2 && ending != Ending.Handled)
            {
                throw new InvalidOperationException("this handler always fails");
            }
        });
        try
        {
            // Creates the state that the replica has received: a stream with its group.
            await before.AppendNumbersAsync(stream, 1, 1);
            await Eventually.TrueAsync(async () => group.Received.Numbers().Contains(1) && await before.Database.PendingAsync(stream, "g") == 0,
                "the first event is handled");
            await after.Database.KeyRestoreAsync(stream, (await before.Database.KeyDumpAsync(stream))!);
            await AppendAsync(before, stream, new Numbered(2));
            await Eventually.TrueAsync(() => group.Received.Numbers().Contains(2), "the handler has received the event that will be lost");
            await AppendAsync(after, stream, new Numbered(3));

            old.Server.Kill();
            current = (after, Options(promoted));

            await after.AppendNumbersAsync(stream, 4, 1);
            await Eventually.TrueAsync(() => group.Received.Numbers().Contains(4), "the consumer reads from the new primary");
            await Eventually.TrueAsync(() => group.Received.Numbers().Contains(3), "the new primary's event is delivered");

            // Only a heartbeat tells the consumer about the loss, and another call can deliver the new events before it.
            await Eventually.TrueAsync(() => lostToken.IsCancellationRequested, "the lost event's handler is cancelled");
            lost.SetResult();
            await Eventually.TrueAsync(() => measured.Sum("redis.stream.handled", "cancelled") == 1, "the lost event's handler has returned");
            await Eventually.TrueAsync(async () => await after.Database.PendingAsync(stream, "g") == 1,
                "only the other event is acknowledged");
            Assert.False(await after.Database.KeyExistsAsync($"{stream}:dead"));
            Assert.Contains(await after.Database.StreamRangeAsync(stream), e => e.Id == Id);

            ended.SetResult();
            await Eventually.TrueAsync(async () => await after.Database.PendingAsync(stream, "g") == 0, "the event is acknowledged");
            Assert.Equal([1, 2, 3, 4], group.Received.Numbers());
        }
        finally
        {
            lost.TrySetResult();
            ended.TrySetResult();
        }
    }

    private static Task<RedisValue> AppendAsync(TestClient client, string stream, Numbered value)
        => client.Database.StreamAddAsync(stream, Numbered.Topic(stream).Encode(value, $"event-{value.Number}"), Id);

    private static ConfigurationOptions Options(OwnServers servers)
    {
        var options = ConfigurationOptions.Parse(servers.ConnectionString);
        RedisConnectionDefaults.Apply(options);
        return options;
    }

    private static TaskCompletionSource NewGate() => new(TaskCreationOptions.RunContinuationsAsynchronously);
}
