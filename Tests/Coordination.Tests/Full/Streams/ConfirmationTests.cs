using AspireRedis.Coordination.Streams.Consuming;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Full.Streams;

/// <summary>Tests consumer groups that wait until events are durable. Some tests suspend the replica.</summary>
public sealed class ConfirmationTests(ReplicaFixture redis) : IClassFixture<ReplicaFixture>, IAsyncLifetime
{
    private RedisProcess Replica => redis.Redis[redis.Redis.Topology.Replicas[0]];

    public async Task InitializeAsync()
    {
        Replica.Thaw();
        await redis.Redis.WaitUntilCompleteAsync();
    }

    public Task DisposeAsync() => Task.CompletedTask;

    [Fact]
    public async Task Event_is_handled_only_after_it_is_replicated()
    {
        const int Events = 200;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var topic = Numbered.Topic("{durable-first}");
        var options = new ConsumerGroupOptions { Group = "g", MaxConcurrency = Events, Durability = Durability.Replica };
        await using var group = new RunningGroup<Numbered>(client, topic, options, writer: writer);
        await client.PublishAsync(topic, new Numbered(0));
        await group.ReceivedAsync(1);
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");

        Replica.Freeze();
        await client.PublishAsync(topic, Enumerable.Range(1, Events).Select(n => new Numbered(n)));
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync(topic.Key, "g") == Events, "the group has read the events");
        await Eventually.TrueAsync(async () => (await client.Database.ExecuteAsync("CLIENT", "LIST")).ToString()
            .Contains(" cmd=wait ", StringComparison.Ordinal), "a confirmation waits for the replica");
        Assert.Single(group.Received);
        Replica.Thaw();

        await Eventually.TrueAsync(() => group.Received.Count == 1 + Events, "all events are handled");
        // Concurrent events share a script and a WAIT command.
        Assert.InRange(await client.CallsAsync("wait"), 1, 20);
        Assert.InRange(await client.CallsAsync("xrange"), 1, Events / 4);
    }

    [Fact]
    public async Task Event_that_is_not_yet_replicated_is_retried_without_counting_as_a_failure()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(300) });
        var topic = Numbered.Topic("{durable-later}");
        var options = new ConsumerGroupOptions
        {
            Group = "g",
            Durability = Durability.Replica,
            MaxDeliveries = 1,
            RetryDelay = TimeSpan.FromMilliseconds(50),
        };
        await using var group = new RunningGroup<Numbered>(client, topic, options, writer: writer);
        Replica.Freeze();
        using var measured = new StreamMeasurements(topic.Name);
        await client.PublishAsync(topic, new Numbered(1));
        await Eventually.TrueAsync(() => measured.Sum("redis.stream.handled", "interrupted") > 1, "two deliveries are interrupted");
        Assert.Empty(group.Received);

        Replica.Thaw();

        await group.ReceivedAsync(1);
    }

    [Fact]
    public async Task Deleted_pending_entry_is_acknowledged_and_creates_no_dead_letter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{gone}", 0, 2);
        await client.Database.ReadWithoutAcknowledgingAsync("{gone}", "g", "c", 2);
        var entries = await client.Database.StreamRangeAsync("{gone}");
        await client.Database.StreamTrimAsync("{gone}", 0);

        var verified = await client.Deployment.EvaluateAsync(
            RedisScript.Load<Acknowledger>("verify-entries"), ["{gone}", "{gone}:attempts"], ["g", entries[0].Id, "event"]);
        var moved = await client.Deployment.EvaluateAsync(RedisScript.Load<EventProcessor>("dead-letter"),
            ["{gone}", "{gone}:attempts", "{gone}:dead"], ["g", entries[1].Id, "event", "reason", 1, "", "", "g"]);

        Assert.Equal((-1, 0), ((int)verified[0], (int)moved));
        Assert.Equal(0, await client.Database.PendingAsync("{gone}", "g"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)] // The last event was appended again on the new primary, and got the same entry id.
    public async Task Events_of_a_batch_are_checked_individually_after_a_failover_loses_some(bool hasLast)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var topic = Numbered.Topic($"durable-batch-{hasLast}");
        var group = new GroupContext(client.Deployment, topic.Part, "c", new() { Group = "g", Durability = Durability.Replica },
            TimeProvider.System, NullLogger.Instance)
        { Marks = client.MarksOf(topic), Handlers = new SemaphoreSlim(1) };
        await using var readFrom = await group.CommandsAsync(CancellationToken.None);
        var batch = new InFlightEntries(TimeProvider.System, 10).Add(
            [.. Enumerable.Range(1, 3).Select(n => new StreamEntryReply($"1-{n}", [new("event_id", $"event-{n}")]))], readFrom);
        await client.Database.StreamAddAsync(topic.Key, "event_id", "event-1", "1-1");
        if (hasLast)
        {
            await client.Database.StreamAddAsync(topic.Key, "event_id", "event-3", "1-3");
            await group.Connections.CloseAsync();
        }
        var confirmer = new EventConfirmer(group, writer, null!);

        var results = await Task.WhenAll(batch.Select(entry => confirmer.ConfirmAsync(entry, CancellationToken.None).AsTask()));

        Assert.Equal([true, false, hasLast], results);
    }

    [Fact]
    public async Task Event_lost_in_a_failover_stays_pending_if_it_reappears_with_the_same_id()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var topic = Numbered.Topic("{durable-returned}");
        var group = new GroupContext(client.Deployment, topic.Part, "c", new() { Group = "g", Durability = Durability.Replica },
            TimeProvider.System, NullLogger.Instance)
        { Marks = client.MarksOf(topic), Handlers = new SemaphoreSlim(1) };
        await using var readFrom = await group.CommandsAsync(CancellationToken.None);
        await client.PublishAsync(topic, new Numbered(1), "event-1");
        var lost = await client.Database.StreamRangeAsync(topic.Key);
        var inFlight = new InFlightEntries(TimeProvider.System, 10);
        var entry = Assert.Single(inFlight.Add(StreamEntryReply.From(lost), readFrom));
        await client.Database.KeyDeleteAsync(topic.Key);
        var processor = new EventProcessor(
            group, [new(topic.Type.Name, topic.Type.Decode, null, HandleAsync: null!)], null, new EventConfirmer(group, writer, null!));
        Assert.Equal(EntryOutcome.Skipped, (await processor.ProcessAsync(entry, default, default)).Outcome);

        await client.Database.StreamAddAsync(topic.Key, lost[0].Values, lost[0].Id);
        await client.Database.StreamCreateConsumerGroupAsync(topic.Key, "g", StreamPosition.Beginning);
        await client.Database.StreamReadGroupAsync(topic.Key, "g", "c");
        var acknowledger = new Acknowledger(group, inFlight);
        await acknowledger.AddAsync(entry);
        acknowledger.Complete();
        await acknowledger.RunAsync(CancellationToken.None).WaitAsync(Eventually.DefaultBound);

        Assert.Equal(1, await client.Database.PendingAsync(topic.Key, "g"));
        Assert.Empty(inFlight.Snapshot());
    }

    [Fact]
    public async Task Suspended_instance_abandons_its_batch_after_losing_its_partition()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        await using var lease = await client.Leases.AcquireAsync("partition");
        var (topic, clock) = (Numbered.Topic("{durable-paused}"), new FakeTimeProvider());
        var group = new GroupContext(client.Deployment, topic.Part, "c", new() { Group = "g", Durability = Durability.Replica },
            clock, NullLogger.Instance)
        { Marks = client.MarksOf(topic), Handlers = new SemaphoreSlim(1), Fence = new PartitionFence("paused-fence", lease) };
        await using var readFrom = await group.CommandsAsync(CancellationToken.None);
        await client.AppendNumbersAsync(topic.Name, 0, 2);
        var batch = new InFlightEntries(clock, 10).Add(StreamEntryReply.From(await client.Database.StreamRangeAsync(topic.Key)), readFrom);
        var confirmer = new EventConfirmer(group, writer, null!);
        Assert.True(await confirmer.ConfirmAsync(batch[0], CancellationToken.None).AsTask());

        clock.Advance(TimeSpan.FromSeconds(1));
        await client.Database.HashSetAsync("paused-fence", "fence", lease.FencingToken + 1);

        await Assert.ThrowsAsync<LeaseLostException>(() => confirmer.ConfirmAsync(batch[1], CancellationToken.None).AsTask());
    }

    [Fact]
    public async Task Event_lost_in_a_failover_is_not_confused_with_a_new_event_with_the_same_id()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var topic = Numbered.Topic("{durable-lost}");
        string id = (await client.Database.StreamAddAsync(topic.Key, topic.Encode(new Numbered(1), "event-1")))!;
        var group = new GroupContext(client.Deployment, topic.Part, "c", new() { Group = "g", Durability = Durability.Replica },
            TimeProvider.System, NullLogger.Instance)
        { Marks = client.MarksOf(topic), Handlers = new SemaphoreSlim(1) };
        var confirmer = new EventConfirmer(group, writer, null!);

        var results = await Task.WhenAll(
            confirmer.ConfirmAsync(Entry(id, "event-1"), CancellationToken.None).AsTask(),
            confirmer.ConfirmAsync(Entry(id, "event-2"), CancellationToken.None).AsTask(),
            confirmer.ConfirmAsync(Entry("1-1", "event-1"), CancellationToken.None).AsTask());

        Assert.Equal([true, false, false], results);

        static InFlightEntry Entry(string id, string eventId)
            => new(new StreamEntryReply(id, [new NameValueEntry("event_id", eventId)]), verifiedBy: null, touchedAt: 0);
    }
}
