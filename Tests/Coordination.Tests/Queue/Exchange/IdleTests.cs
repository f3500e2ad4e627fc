using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Exchange;

/// <summary>Tests what groups without work cost, and that they still notice new work.</summary>
public sealed class IdleTests(ReplicaFixture redis) : IClassFixture<ReplicaFixture>, IAsyncLifetime
{
    private TestClient _client = null!;

    private static ConsumerGroupOptions Options
        => new() { Group = "g", Durability = Durability.Replica, MinIdle = TimeSpan.FromMilliseconds(500) };

    public async ValueTask InitializeAsync() => _client = await TestClient.ConnectAsync(redis.ConnectionString);

    public async ValueTask DisposeAsync() => await _client.DisposeAsync();

    [Fact]
    public async Task Idle_consumer_does_not_wait_for_the_replica()
    {
        var topic = Numbered.Topic("{no-wait}");
        await using var group = new RunningGroup<Numbered>(_client, topic, Options);
        await _client.PublishAsync(topic, new Numbered(1));
        await group.AcknowledgedAsync(1);
        await CountFromZeroUntilExchangesAsync(4);

        await CountFromZeroUntilExchangesAsync(4);

        Assert.Equal(0, await _client.CallsAsync("wait"));
        Assert.Equal(0, await _client.CallsAsync("hset"));
    }

    [Fact]
    public async Task Event_that_an_idle_heartbeat_finds_is_handled_only_after_it_is_replicated()
    {
        var topic = Numbered.Topic("{unannounced}");
        var replica = redis.Redis[redis.Redis.Topology.Replicas[0]];
        await using var group = new RunningGroup<Numbered>(_client, topic, Options) { OffersWorkerWhenIdle = true };
        await group.Woken.WaitAsync(1);
        await CountFromZeroUntilExchangesAsync(8);
        await CountFromZeroUntilExchangesAsync(1);

        replica.Freeze();
        try
        {
            await _client.Database.StreamAddAsync(topic.Key, topic.Encode(new Numbered(1), "1"));
            await Eventually.TrueAsync(async () => await _client.CallsAsync("wait") >= 2, "the consumer waits for the replica");
            Assert.Equal(1, await _client.Database.PendingAsync(topic.Key, "g"));
            Assert.Empty(group.Received);
        }
        finally
        {
            replica.Thaw();
        }

        await group.AcknowledgedAsync(1);
    }

    [Fact]
    public async Task Idle_consumer_of_sixteen_partitions_makes_one_call_for_each_heartbeat()
    {
        await using var group = new RunningGroup<Numbered>(_client, Numbered.Topic("wide", 16), Options);
        await Eventually.HoldsAsync(
            async () =>
            {
                var watch = Stopwatch.StartNew();
                await CountFromZeroUntilExchangesAsync(33);

                // Each partition may be just about to make a call.
                Assert.True(watch.Elapsed >= Options.HeartbeatInterval * 16);
            },
            "the consumer has settled down");
    }

    [Theory]
    [InlineData("event")]
    [InlineData("timer")]
    [InlineData("pause")]
    [InlineData("group")]
    public async Task Shared_status_of_an_idle_stream_costs_nothing_until_it_changes(string change)
    {
        // With eight partitions, a reading would outlive this test.
        var topic = Numbered.Topic($"monitored-{change}", 8);
        var groups = _client.GroupsOf(topic);
        await groups.CreateAsync(topic.Name, "g", StartPosition.Beginning);
        await using var monitor = new GroupMonitor(_client.Deployment, NullLogger.Instance);
        var before = await UntilSharedAsync(monitor, topic);

        var changing = change switch
        {
            "event" => _client.PublishAsync(topic, new Numbered(1)),
            "timer" => _client.StoreOf(topic).WriteAsync(tx => tx.Schedule(new Numbered(1), TimeSpan.FromSeconds(1))),
            "pause" => groups.PauseAsync(topic.Name, "g"),
            _ => groups.CreateAsync(topic.Name, "other", StartPosition.Beginning),
        };
        await changing;

        await Eventually.HoldsAsync(
            async () => Assert.NotEqual(before, await monitor.SampleAsync(topic.Type.Stream, default)), "the status shows the change");
    }

    [Fact]
    public async Task Shared_status_shows_an_event_that_no_message_has_announced()
    {
        var topic = Numbered.Topic("{silently}");
        await _client.Groups.CreateAsync(topic.Name, "g", StartPosition.Beginning);
        await using var monitor = new GroupMonitor(_client.Deployment, NullLogger.Instance);
        await UntilSharedAsync(monitor, topic);

        await _client.Database.StreamAddAsync(topic.Key, topic.Encode(new Numbered(1), "1"));

        await Eventually.TrueAsync(async () => await monitor.SampleAsync(topic.Type.Stream, default) is [{ Lag: 1 }], "the lag is 1");
    }

    [Fact]
    public async Task Heartbeat_announces_an_event_that_no_message_has_announced()
    {
        var topic = Numbered.Topic("{found}");
        await using var group = new RunningGroup<Numbered>(_client, topic, Options);
        await group.Woken.WaitAsync(1);
        await CountFromZeroUntilExchangesAsync(8);
        var announced = new TestSignal("Announced");
        var channel = RedisChannel.Literal(StreamKeys.ChannelOf(topic.Key));
        await _client.Connection.GetSubscriber().SubscribeAsync(channel, (_, _) => announced.Raise());

        await _client.Database.StreamAddAsync(topic.Key, topic.Encode(new Numbered(1), "1"));

        await group.AcknowledgedAsync(1);
        await announced.WaitAsync(1);
    }

    [Fact]
    public async Task Shared_status_shows_a_change_while_its_subscription_is_silently_cut()
    {
        // With eight partitions, a reading would outlive this test.
        var topic = Numbered.Topic("cut", 8);
        await _client.GroupsOf(topic).CreateAsync(topic.Name, "g", StartPosition.Beginning);
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var watcher = await TestClient.ConnectAsync(proxy.ConnectionString);
        await using var monitor = new GroupMonitor(watcher.Deployment, NullLogger.Instance);
        await UntilSharedAsync(monitor, topic);

        proxy.SilenceSubscriptions();
        await _client.PublishAsync(topic, new Numbered(1));

        await Eventually.TrueAsync(async () => await monitor.SampleAsync(topic.Type.Stream, default) is [{ Lag: 1 }], "the lag is 1");
    }

    private async Task<IReadOnlyList<ConsumerGroupStatus>> UntilSharedAsync(GroupMonitor monitor, TestTopic<Numbered> topic)
    {
        await Eventually.TrueAsync(
            async () =>
            {
                await _client.Database.ExecuteAsync("CONFIG", "RESETSTAT");
                await monitor.SampleAsync(topic.Type.Stream, default);
                return await _client.CallsAsync(@"xinfo\|groups") == 0;
            },
            "a reading needs no command");
        return await monitor.SampleAsync(topic.Type.Stream, default);
    }

    private async Task CountFromZeroUntilExchangesAsync(int count)
    {
        await _client.Database.ExecuteAsync("CONFIG", "RESETSTAT");
        await Eventually.TrueAsync(async () => await _client.CallsAsync("evalsha") >= count, $"the consumer has made {count} calls");
    }
}
