using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using AspireRedis.Puppet.StreamWorkers;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Tests consumers that share a topic's partitions. The partition key of a number is its last digit.</summary>
public sealed class PartitionedGroupTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const int Digits = 10;

    [Fact]
    public async Task Idle_instance_takes_events_from_the_partition_of_a_hung_one()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("shares", 2);
        await client.PublishAsync(topic, Enumerable.Range(0, 100).Select(n => new Numbered(n)));
        await using var hung = new RunningGroup<Numbered>(
            client, topic, new() { Group = "g", MaxConcurrency = 1, DrainTimeout = TimeSpan.Zero }, (_, token) => Task.Delay(-1, token));
        await hung.ReceivedAsync(1);

        await using var idle = new RunningGroup<Numbered>(client, topic, Options());

        await idle.AcknowledgedAsync(90);
        Assert.DoesNotContain(idle.Received, m => m.Value.Number % 10 == hung.Received.Single().Value.Number);
    }

    [Fact]
    public async Task Instance_that_has_lost_its_event_is_cancelled_and_can_neither_commit_nor_settle()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("robbed", 2);
        var takenOver = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var lateCommit = new TaskCompletionSource<Exception?>(TaskCreationOptions.RunContinuationsAsynchronously);
        var cancelled = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var options = new ConsumerGroupOptions { Group = "g", MinIdle = TimeSpan.FromSeconds(1) };
        await using var stalled = new RunningGroup<Numbered>(client, topic, options, async (message, token) =>
        {
            await takenOver.Task;
            lateCommit.SetResult(await Record.ExceptionAsync(() => Progress.AdvanceAsync(message.Context, message.Value, default)));
            await Task.Delay(-1, token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancelled.SetResult();
        });
        await client.PublishAsync(topic, [new Numbered(3), new Numbered(13), new Numbered(23)]);
        await stalled.ReceivedAsync(1);

        stalled.IsCutOff = true;
        await using var next = new RunningGroup<Numbered>(client, topic, Options(), async (message, token) =>
        {
            takenOver.TrySetResult();
            await stalled.Completion.WaitAsync(token);
            await Progress.AdvanceAsync(message.Context, message.Value, token);
        });

        Assert.IsType<LeaseLostException>(await lateCommit.Task.WaitAsync(Eventually.DefaultBound));
        stalled.IsCutOff = false;
        await cancelled.Task.WaitAsync(Eventually.DefaultBound);
        await stalled.StopAsync();
        await next.AcknowledgedAsync(3);
        Assert.Equal([3, 13, 23], next.Received.Select(m => m.Value.Number));
        Assert.Equal(new Progress(3), await client.StoreOf(topic).GetAsync<Progress>("3"));
    }

    [Fact]
    public async Task Unreadable_event_in_a_partition_finally_becomes_a_dead_letter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("postponed", 2);
        await client.PublishAsync(topic.With(events => events.Version = 2), new Numbered(5));
        var options = Options();
        options.UnreadableTimeout = options.MinIdle / 2;
        await using var group = new RunningGroup<Numbered>(client, topic, options);

        await Eventually.TrueAsync(() => client.Database.KeyExistsAsync($"{topic.KeyOf("5")}:dead"), "the event is a dead letter");
    }

    [Fact]
    public async Task Event_whose_reply_was_lost_is_handled_before_newer_events()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("late-read", 2);
        var options = new ConsumerGroupOptions { Group = "g", MinIdle = TimeSpan.FromMinutes(10) };
        await using var group = new RunningGroup<Numbered>(client, topic, options) { LosesReplies = true };
        await client.PublishAsync(topic, new Numbered(5));
        await Eventually.TrueAsync(() => group.IsCutOff, "the reply is lost");

        await client.PublishAsync(topic, new Numbered(15));
        group.LosesReplies = false;
        group.IsCutOff = false;

        await group.AcknowledgedAsync(2);
        Assert.Equal([(5, 1L), (15, 1L)], group.Received.Select(m => (m.Value.Number, m.DeliveryCount)));
    }

    [Fact]
    public async Task New_instance_does_not_overtake_the_handler_of_a_stopping_one()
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
        await client.PublishAsync(topic, new Numbered(5));
        await next.ReceivedAsync(1);
        gate.SetResult();

        await old.DisposeAsync();
        await next.ReceivedAsync(3);
        Assert.Equal([4], old.Received.Select(m => m.Value.Number));
        Assert.Equal([5, 14, 24], next.Received.Select(m => m.Value.Number));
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
        Assert.Equal(new("known", "g", 597, 3, status.OldestPendingAge, 0, 0, status.SilentFor), status);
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

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Events_stay_in_order_while_instances_join_leave_crash_and_freeze()
    {
        await using var own = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        var topic = Numbered.Topic("history", 8);
        var appended = -1;
        using var enough = new CancellationTokenSource();
        var appending = Task.Run(async () =>
        {
            for (var next = 0; !enough.IsCancellationRequested; next += 20)
            {
                await client.PublishAsync(topic, Enumerable.Range(next, 20).Select(n => new Numbered(n)));
                Volatile.Write(ref appended, next + 19);
                await Task.Delay(20, CancellationToken.None);
                // Slows down the producer if the group falls too far behind, as can happen on a busy machine.
                await Eventually.TrueAsync(async () => enough.IsCancellationRequested || next - await LowestEffectAsync() < 1000,
                    "the group keeps up with the producer", TimeSpan.FromSeconds(90));
            }
        });

        await using var killed = Start();
        await killed.WaitForOutputAsync("holding");
        await using var frozen = Start();
        await frozen.WaitForOutputAsync("holding");
        await ProgressAsync("after two consumers share the partitions");
        var first = Run();
        await ProgressAsync("after a third consumer has joined");
        killed.Kill();
        await ProgressAsync("after one consumer was killed");
        frozen.Freeze();
        await ProgressAsync("after one consumer was suspended for longer than its lease TTL");
        frozen.Thaw();
        await ProgressAsync("after the suspended consumer was resumed");
        var second = Run();
        await ProgressAsync("after another consumer has joined");
        await first.DisposeAsync();
        await ProgressAsync("after one consumer has left");
        await enough.CancelAsync();
        await appending;

        await Eventually.HoldsAsync(
            () => client.AssertProgressAsync(topic, appended + 1), "each event took effect exactly once, in order for each key");
        await second.DisposeAsync();
        Assert.All(first.Received.Concat(second.Received), m => Assert.Equal(m.Context.Stream, topic.KeyOf($"{m.Value.Number % 10}")));

        ServiceProcess Start() => PuppetProcess.Start("partitions", [own.ConnectionString, "history", "8", "1500"]);

        RunningGroup<Numbered> Run()
            => new(client, topic, Options(), (message, token) => Progress.AdvanceAsync(message.Context, message.Value, token));

        async Task<int> LowestEffectAsync()
        {
            var all = await Task.WhenAll(Enumerable.Range(0, Digits).Select(digit => client.StoreOf(topic).GetAsync<Progress>($"{digit}")));
            return all.Min(progress => Digits * (progress?.Count ?? 0)) - 1;
        }

        // Waits until, for every key, an event that was appended after this call has taken effect.
        async Task ProgressAsync(string what)
        {
            var now = Volatile.Read(ref appended);
            await Eventually.TrueAsync(async () => await LowestEffectAsync() > now + 100, $"every key makes progress {what}", TimeSpan.FromSeconds(90));
        }
    }

    private static ConsumerGroupOptions Options()
        => new() { Group = "g", MinIdle = TimeSpan.FromSeconds(5), RetryDelay = TimeSpan.FromMilliseconds(50) };
}
