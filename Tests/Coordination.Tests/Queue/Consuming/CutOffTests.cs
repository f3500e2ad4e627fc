using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Checks what happens to running handlers when their instance cannot reach Redis.</summary>
public sealed class CutOffTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private readonly ConsumerGroupOptions _options = new()
    {
        Group = $"g-{Guid.NewGuid():N}",
        MinIdle = TimeSpan.FromSeconds(5),
        MaxDeliveries = 1,
        DrainTimeout = TimeSpan.Zero,
    };

    private readonly TaskCompletionSource _cancelled = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _released = new(TaskCreationOptions.RunContinuationsAsynchronously);

    [Theory]
    [InlineData("ordering key", true)]
    [InlineData("fairness key", true)]
    [InlineData("group limit", true)]
    [InlineData("none", false)]
    public async Task Handler_is_cancelled_before_another_instance_takes_its_event(string constraint, bool isCancelled)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = await PublishAsync(client, constraint, count: 1);
        await using var owner = new RunningGroup<Numbered>(client, topic, _options, HoldFirstCallAsync);
        await owner.ReceivedAsync(1);

        owner.IsCutOff = true;
        bool? wasCancelled = null;
        await using var other = new RunningGroup<Numbered>(client, topic, _options, (_, _) =>
        {
            wasCancelled = _cancelled.Task.IsCompleted;
            return Task.CompletedTask;
        });
        await other.AcknowledgedAsync(1);
        owner.IsCutOff = false;

        Assert.Equal(isCancelled, wasCancelled);
    }

    [Fact]
    public async Task Cancelled_handler_keeps_its_event_until_it_returns()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = await PublishAsync(client, "ordering key", count: 2);
        await using var group = new RunningGroup<Numbered>(client, topic, _options, HoldFirstCallAsync);
        await CutOffUntilCancelledAsync(group);

        // A handler that has lost its event is abandoned within three heartbeats.
        await group.Heartbeats.WaitAsync(group.Heartbeats.Count + 5);
        Assert.Single(group.Received);
        _released.SetResult();

        await group.AcknowledgedAsync(2);
        Assert.Equal([(0, 1), (0, 1), (1, 1)], group.Received.Select(call => (call.Value.Number, call.DeliveryCount)));
    }

    [Fact]
    public async Task Cancelled_handler_that_never_returns_loses_its_event_at_its_timeout()
    {
        _options.HandlerTimeout = _options.MinIdle * 2;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = await PublishAsync(client, "ordering key", count: 2);
        await using var group = new RunningGroup<Numbered>(client, topic, _options, HoldFirstCallAsync);

        await CutOffUntilCancelledAsync(group);

        await group.AcknowledgedAsync(2);
        Assert.Contains(group.Consumer.Findings, finding => finding.Key.StartsWith("abandoned-handlers:", StringComparison.Ordinal));
    }

    private async Task<TestTopic<Numbered>> PublishAsync(TestClient client, string constraint, int count)
    {
        _options.MaxGroupConcurrency = constraint == "group limit" ? 2 : null;
        var topic = Numbered.Topic($"{{{_options.Group}}}").With(events =>
        {
            events.OrderingKey = constraint == "ordering key" ? _ => "price" : null;
            events.FairnessKey = constraint == "fairness key" ? _ => "acme" : null;
        });
        await client.PublishAsync(topic, Enumerable.Range(0, count).Select(number => new Numbered(number)));
        return topic;
    }

    private async Task CutOffUntilCancelledAsync(RunningGroup<Numbered> group)
    {
        await group.ReceivedAsync(1);
        group.IsCutOff = true;
        await _cancelled.Task.WaitAsync(Eventually.DefaultBound);
        group.IsCutOff = false;
    }

    private Task HoldFirstCallAsync(Delivered<Numbered> message, CancellationToken token)
    {
        if (_cancelled.Task.IsCompleted)
        {
            return Task.CompletedTask;
        }

        token.Register(_cancelled.SetResult);
        return _released.Task;
    }
}
