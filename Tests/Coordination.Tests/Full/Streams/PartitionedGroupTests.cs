using System.Collections.Concurrent;
using AspireRedis.Coordination.Streams.Consuming;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using AspireRedis.Puppet.StreamWorkers;

namespace AspireRedis.Coordination.Tests.Full.Streams;

/// <summary>Tests consumers that share a topic's partitions. The partition key of a number is its last digit.</summary>
public sealed class PartitionedGroupTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const int Digits = 10;

    [Fact]
    public async Task Partitions_are_rebalanced_evenly_soon_after_instances_join_or_leave()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("shares", 8);
        var number = 0;
        var groups = new List<RunningGroup<Numbered>> { new(client, topic, Options()), new(client, topic, Options()) };
        await SharesAsync(4, 4);
        groups.Add(new(client, topic, Options()));
        await SharesAsync(2, 3, 3);
        foreach (var left in groups[..2])
        {
            await left.DisposeAsync();
        }
        groups.RemoveRange(0, 2);
        await SharesAsync(8);
        await groups[0].DisposeAsync();
        Assert.False(await client.Database.KeyExistsAsync("shares:members:g"));

        // Identifies the owner of each partition by the events that each instance receives.
        async Task SharesAsync(params int[] shares)
            => await Eventually.HoldsAsync(async () =>
            {
                var begin = number;
                number += 10 * Digits;
                await client.PublishAsync(topic, Enumerable.Range(begin, number - begin).Select(n => new Numbered(n)));
                foreach (var key in topic.Keys)
                {
                    // Appends an event to every partition, because some partitions have no key.
                    await client.Database.StreamAddAsync(key, topic.Encode(new Numbered(begin), $"{key} {begin}"));
                }
                await Eventually.TrueAsync(async () => await client.PendingAsync(topic) == 0
                    && await client.GroupsOf(topic).DescribeAsync(topic.Name, "g") is { Lag: 0 }, "all events are handled");
                var owners =
                    groups.Select(g => g.Received.Where(m => m.Value.Number >= begin).Select(m => m.Context.Stream).Distinct().Count());
                Assert.Equal(shares, owners.Order());
            }, $"the consumers own {string.Join(", ", shares)} partitions", TimeSpan.FromSeconds(60));
    }

    [Fact]
    public async Task Instances_keep_their_partitions_when_another_one_leaves()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await DivideAsync("c");
        await DivideAsync("b");
        await DivideAsync("a");
        int[][] before = [await DivideAsync("a"), await DivideAsync("b")];

        await DivideAsync("c", isLeaving: true);

        Assert.Equal([2, 2], before.Select(share => share.Length));
        Assert.Empty(before[0].Except(await DivideAsync("a")));
        Assert.Empty(before[1].Except(await DivideAsync("b")));

        async Task<int[]> DivideAsync(string instance, bool isLeaving = false)
            => (int[])(await client.Deployment.EvaluateAsync(RedisScript.Load<PartitionAssignment>("divide-partitions"),
                ["{kept}:members"], [instance, instance, 6, 60_000, isLeaving ? 1 : 0]))!;
    }

    [Fact]
    public async Task Lost_partition_lease_cancels_the_handler_and_the_next_owner_retries_its_entry()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("robbed", 2);
        var cancelled = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var options = Options();
        // These times are longer than the test, so the hand-off cannot be caused by an idle entry or by the drain timeout.
        options.DrainTimeout = TimeSpan.FromMinutes(1);
        await using var group = new RunningGroup<Numbered>(client, topic, options, async (message, cancellationToken) =>
        {
            if (message.Value.Number == 3 && !cancelled.Task.IsCompleted)
            {
                await Task.Delay(Timeout.Infinite, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                cancelled.TrySetResult();
                cancellationToken.ThrowIfCancellationRequested();
            }
        });
        await client.PublishAsync(topic, [new Numbered(3), new Numbered(13), new Numbered(23)]);
        await group.ReceivedAsync(1);

        var key = StreamKeys.PartitionLockOf("robbed", "g", topic.Partitions!.TagOf("3"));
        await client.Database.StringSetAsync(key, "somebody-else:1", TimeSpan.FromSeconds(4));

        await cancelled.Task.WaitAsync(Eventually.DefaultBound);
        Assert.Single(group.Received);
        await group.ReceivedAsync(4);
        Assert.Equal([3, 3, 13, 23], group.Received.Select(m => m.Value.Number));
        await Eventually.TrueAsync(async () => await client.PendingAsync(topic) == 0, "no event is pending");
    }

    [Fact]
    public async Task Late_writes_of_a_former_partition_owner_have_no_effect()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("late", 2);
        var (refused, seen) = (new ConcurrentQueue<Exception>(), new ConcurrentDictionary<int, bool>());
        await using var group = new RunningGroup<Numbered>(client, topic, Options(), async (message, _) =>
        {
            // A lost partition does not increase the delivery count.
            var isFirst = seen.TryAdd(message.Value.Number, true);
            // Both changes simulate that the next owner has already started, and that this consumer does not know about it.
            if (isFirst && message.Value.Number == 2)
            {
                await client.Database.HashIncrementAsync(StreamKeys.FenceOf(message.Context.Stream, "g"), "fence");
                return;
            }
            if (isFirst)
            {
                await client.Database.StringSetAsync(
                    StreamKeys.PartitionLockOf("late", "g", topic.Partitions!.TagOf("1")), "somebody-else:1", TimeSpan.FromSeconds(1));
            }
            try
            {
                await Progress.AdvanceAsync(message.Context, message.Value, CancellationToken.None);
            }
            catch (LeaseLostException e)
            {
                refused.Enqueue(e);
                throw;
            }
        });
        await client.PublishAsync(topic, new Numbered(1));
        await Eventually.TrueAsync(() => group.Received.Count(m => m.Value.Number == 1) == 2, "the event is delivered again to the new owner");
        Assert.Single(refused);
        await Eventually.TrueAsync(async () => await client.PendingAsync(topic) == 0, "the event is acknowledged");
        Assert.Equal(new Progress(1), await client.StoreOf(topic).GetAsync<Progress>("1"));

        // Here, the acknowledgement that the consumer itself sends is rejected.
        await client.PublishAsync(topic, new Numbered(2));
        await Eventually.TrueAsync(() => group.Received.Count(m => m.Value.Number == 2) == 2, "the event is delivered again after its acknowledgement was rejected");
        await Eventually.TrueAsync(async () => await client.PendingAsync(topic) == 0, "the event is acknowledged");
    }

    [Fact]
    public async Task New_partition_owner_handles_pending_entries_first_regardless_of_idle_time()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("estate", 2);
        var key = topic.KeyOf("5");
        await client.PublishAsync(topic, Enumerable.Range(0, 300).Select(n => new Numbered((10 * n) + 5)));
        await client.Database.ReadWithoutAcknowledgingAsync(key, "g", "dead", 130);
        await client.Database.ReadWithoutAcknowledgingAsync(key, "g", "dead-too", 20);

        var options = Options();
        options.MinIdle = TimeSpan.FromMinutes(10);
        await using var group = new RunningGroup<Numbered>(client, topic, options);

        await group.ReceivedAsync(300);
        Assert.Equal(Enumerable.Range(0, 300).Select(n => (10 * n) + 5), group.Received.Select(m => m.Value.Number));
        Assert.Equal(150, group.Received.Count(m => m.DeliveryCount == 2));
    }

    [Fact]
    public async Task New_partition_owner_keeps_a_large_backlog_in_order_while_handlers_are_busy()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("backlog", 2);
        await client.PublishAsync(topic, Enumerable.Range(0, 400).Select(n => new Numbered(n)));
        await Task.WhenAll(topic.Keys.Select(key => client.Database.ReadWithoutAcknowledgingAsync(key, "g", "dead", 200)));
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var options = Options();
        (options.BatchSize, options.MaxConcurrency) = (1, 1);
        await using var group = new RunningGroup<Numbered>(client, topic, options, (_, token) => gate.Task.WaitAsync(token));

        // The owner claims 100 entries at a time. While it waits for the handler, the idle time of the other entries grows.
        await Eventually.TrueAsync(async () => (await client.Database.StreamPendingMessagesAsync(topic.KeyOf("0"), "g", 200, "dead"))
            .All(entry => entry.IdleTimeInMilliseconds > 1.5 * options.MinIdle.TotalMilliseconds), "the rest has been idle for long");
        gate.SetResult();

        await Eventually.TrueAsync(async () => await client.PendingAsync(topic) == 0, "all events are handled");
        Assert.All(group.Received.Select(m => m.Value.Number).Distinct().GroupBy(n => n % Digits), key => Assert.Equal(key.Order(), key));
    }

    [Fact]
    public async Task Partition_owner_retries_an_event_that_it_had_skipped_as_too_new()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("postponed", 2);
        await client.PublishAsync(topic.With(events => events.Version = 2), new Numbered(5));
        var options = Options();
        options.NewerVersionsWait = options.MinIdle / 2;
        await using var group = new RunningGroup<Numbered>(client, topic, options);

        await Eventually.TrueAsync(() => client.Database.KeyExistsAsync($"{topic.KeyOf("5")}:dead"), "the event is a dead letter");
    }

    [Fact]
    public async Task Event_read_late_by_a_former_partition_owner_is_handled_before_newer_events()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("late-read", 2);
        var options = Options();
        (options.Consumer, options.MinIdle) = ("owner", TimeSpan.FromMinutes(10));
        await using var group = new RunningGroup<Numbered>(client, topic, options);
        await client.PublishAsync(topic, new Numbered(5));
        await group.ReceivedAsync(1);

        // The consumer sent this read and then closed the connection, so it never receives the reply.
        var late = client.Database.CreateTransaction();
        _ = late.StreamAddAsync(topic.KeyOf("5"), topic.Encode(new Numbered(15), "late"));
        _ = late.StreamReadGroupAsync(topic.KeyOf("5"), "g", "owner", ">");
        await late.ExecuteAsync();
        await client.PublishAsync(topic, new Numbered(25));

        await Eventually.TrueAsync(() => group.Received.Any(m => m.Value.Number == 25), "the newer event is handled");
        Assert.Equal([5, 15, 25], group.Received.Select(m => m.Value.Number));
    }

    [Fact]
    public async Task Next_partition_owner_waits_until_the_previous_one_finishes_its_handlers()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("hand-over", 2);
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var options = Options();
        options.DrainTimeout = TimeSpan.FromMinutes(1);
        var old = new RunningGroup<Numbered>(client, topic, options, async (_, _) =>
        {
            await gate.Task;
        });
        await client.PublishAsync(topic, [new Numbered(4), new Numbered(14), new Numbered(24)]);
        await old.ReceivedAsync(1);
        await using var next = new RunningGroup<Numbered>(client, topic, Options());
        await old.StopAsync();
        var name = StreamKeys.MembersOf("hand-over", "g");
        await Eventually.TrueAsync(async () => (await client.Database.HashGetAllAsync(name)).Count(f => ((string)f.Name!)[0] == 'm') == 1,
            "only the next consumer is registered");
        var lockKey = StreamKeys.PartitionLockOf("hand-over", "g", topic.Partitions!.TagOf("4"));
        await Eventually.TrueAsync(async () => await client.Database.SortedSetLengthAsync($"{lockKey}:queue") == 1, "the next consumer waits for the partition lease");
        Assert.Empty(next.Received);

        gate.SetResult();

        await old.DisposeAsync();
        await next.ReceivedAsync(2);
        Assert.Equal([4], old.Received.Select(m => m.Value.Number));
        Assert.Equal([14, 24], next.Received.Select(m => m.Value.Number));
        Assert.All(next.Received, m => Assert.Equal(1, m.DeliveryCount));
    }

    [Fact]
    public async Task Concurrency_limit_and_deletion_of_handled_events_apply_across_partitions()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("limited", 4);
        var (running, most) = (0, 0);
        var options = Options();
        (options.MaxConcurrency, options.DeleteHandled) = (2, true);
        await using var group = new RunningGroup<Numbered>(client, topic, options, async (_, _) =>
        {
            var now = Interlocked.Increment(ref running);
            most = Math.Max(most, now);
            await Task.Delay(1, CancellationToken.None);
            Interlocked.Decrement(ref running);
        });
        await client.PublishAsync(topic, Enumerable.Range(0, 200).Select(n => new Numbered(n)));

        await Eventually.TrueAsync(async () => group.Received.Count == 200 && await client.LengthAsync(topic) == 0,
            "all events are handled and trimmed");
        Assert.Equal(2, most);
    }

    [Fact]
    public async Task Group_management_and_retention_cover_all_partitions()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("known", 4);
        var groups = client.GroupsOf(topic);
        Assert.Null(await groups.DescribeAsync("known", "g"));
        Assert.Empty(await groups.ListAsync());

        await client.PublishAsync(topic, Enumerable.Range(0, 600).Select(n => new Numbered(n)));
        Assert.True(await groups.CreateAsync("known", "g", StartPosition.Beginning));
        await client.Database.ReadWithoutAcknowledgingAsync(topic.KeyOf("1"), "g", "c", 3);

        var status = Assert.Single(await groups.ListAsync());
        Assert.Equal(new("known", "g", 597, 3, status.OldestPendingAge, 1, 0, status.SilentFor), status);
        Assert.NotNull(status.OldestPendingAge);
        await Assert.ThrowsAsync<PartitionException>(() => client.Groups.DescribeAsync("known", "g"));

        await using (var group = new RunningGroup<Numbered>(client, topic, Options()))
        {
            await Eventually.TrueAsync(async () => await groups.DescribeAsync("known", "g") is { Lag: 0, Pending: 0 }, "all events are handled");
        }
        var trimmer = new StreamTrimmer(client.Deployment);
        var removed = (await Task.WhenAll(topic.Keys.Select(key => trimmer.TrimAsync(key, TimeSpan.Zero)))).Sum();
        Assert.InRange(removed, 1, 600);
        Assert.Equal(600 - removed, await client.LengthAsync(topic));
        Assert.True(await groups.DeleteAsync("known", "g"));
        Assert.Empty(await groups.ListAsync());
    }

    private static ConsumerGroupOptions Options()
        => new() { Group = "g", MinIdle = TimeSpan.FromSeconds(5), RetryDelay = TimeSpan.FromMilliseconds(50) };
}
