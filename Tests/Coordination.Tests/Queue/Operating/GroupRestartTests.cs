using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using AspireRedis.Puppet.StreamWorkers;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

public sealed class GroupRestartTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Restarting_a_group_under_load_replays_each_event_exactly_once(int partitions)
    {
        const int Events = 600;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic($"rebuilt-{partitions}", partitions);
        var (store, groups) = (client.StoreOf(topic), client.GroupsOf(topic));
        await groups.CreateAsync(topic.Name, "g", StartPosition.Beginning);
        await using var one = Run();
        await using var other = Run();

        for (var first = 0; first < Events; first += 20)
        {
            await client.PublishAsync(topic, Enumerable.Range(first, 20).Select(n => new Numbered(n)));
            if (first is 200 or 400)
            {
                await Eventually.TrueAsync(async () => await CountAsync((first / 200) - 1) > 0, "events have taken effect in this generation");
                Assert.Equal(first / 200, await groups.RestartAsync(topic.Name, "g", StartPosition.Beginning));
            }
        }

        await Eventually.TrueAsync(async () => await groups.ListAsync() is [{ Group: "g", Lag: 0, Pending: 0 }], "all events are handled");
        Assert.Equal(Events, await CountAsync(generation: 2));

        async Task<int> CountAsync(long generation)
            => (await Task.WhenAll(Enumerable.Range(0, 10).Select(digit => store.GetAsync<Progress>($"{digit}/{generation}")))).Sum(p => p?.Count ?? 0);

        RunningGroup<Numbered> Run() => new(client, topic, new() { Group = "g", MinIdle = TimeSpan.FromSeconds(5) },
            (message, token) => message.Context.CommitAsync(async tx =>
            {
                var id = $"{message.Value.Number % 10}/{message.Context.Generation}";
                tx.Set(id, new Progress(1 + ((await tx.GetAsync<Progress>(id))?.Count ?? 0)));
            }, token));
    }

    [Fact]
    public async Task Late_acknowledgement_from_before_a_group_restart_is_ignored()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var (topic, late) = (Numbered.Topic("{late}"), new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
        await client.PublishAsync(topic, new Numbered(1));
        await using var old = new RunningGroup<Numbered>(
            client, topic, new() { Group = "g", MaxConcurrency = 1, DrainTimeout = TimeSpan.FromMinutes(5) }, (_, _) => late.Task);
        await old.ReceivedAsync(1);
        await client.Groups.RestartAsync(topic.Name, "g", StartPosition.Beginning);
        var failing = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var next = new RunningGroup<Numbered>(client, topic, new() { Group = "g" }, (_, _) => failing.Task);
        await next.ReceivedAsync(1);

        await old.StopAsync();
        late.SetResult();
        await old.Completion.WaitAsync(Eventually.DefaultBound);
        failing.SetException(new PermanentFailureException("no"));

        await Eventually.TrueAsync(
            async () => (await client.DeadLetters.ListAsync(topic.Name)).Items is [{ Group: "g" }], "the event was still pending, and is a dead letter");
    }

    [Fact]
    public async Task Handler_from_before_a_group_restart_cannot_commit()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("fenced", 2);
        var lateCommit = new TaskCompletionSource<Exception?>(TaskCreationOptions.RunContinuationsAsynchronously);
        await client.PublishAsync(topic, new Numbered(1));

        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" }, async (message, token) =>
        {
            await client.GroupsOf(topic).RestartAsync(topic.Name, "g", StartPosition.End, CancellationToken.None);
            lateCommit.SetResult(await Record.ExceptionAsync(() => Progress.AdvanceAsync(message.Context, message.Value, default)));
        });

        Assert.IsType<LeaseLostException>(await lateCommit.Task.WaitAsync(Eventually.DefaultBound));
    }

    [Fact]
    public async Task Restart_at_a_future_time_skips_no_new_event()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.AppendNumbersAsync("{future}", 0, 3);
        await client.Groups.CreateAsync("{future}", "g", StartPosition.Beginning);

        await client.Groups.RestartAsync("{future}", "g", StartPosition.At(DateTimeOffset.UtcNow.AddHours(2)));

        await client.AppendNumbersAsync("{future}", 3, 1);
        Assert.Equal(1, (await client.Groups.DescribeAsync("{future}", "g"))!.Lag);
    }

    [Fact]
    public async Task Group_restart_is_rejected_if_a_partition_no_longer_has_the_requested_events()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("trimmed", 2);
        var groups = client.GroupsOf(topic);
        await Assert.ThrowsAsync<InvalidOperationException>(() => groups.RestartAsync("trimmed", "g", StartPosition.Beginning));
        foreach (var (key, second) in topic.Keys.SelectMany(_ => Enumerable.Range(1, 5), (key, second) => (key, second)))
        {
            await client.Database.StreamAddAsync(key, topic.Encode(new Numbered(second), $"{key} {second}"), $"{second}000-0");
        }
        await groups.CreateAsync("trimmed", "g", StartPosition.End);

        await client.Database.StreamTrimAsync(topic.Keys.First(), 4);
        await Assert.ThrowsAsync<InvalidOperationException>(() => groups.RestartAsync("trimmed", "g", StartPosition.Beginning));
        await client.Database.StreamDeleteAsync(topic.Keys.Last(), ["3000-0"]);
        await Assert.ThrowsAsync<InvalidOperationException>(() => groups.RestartAsync("trimmed", "g", At(3)));
        Assert.Equal(0, (await groups.DescribeAsync("trimmed", "g"))!.Lag);

        Assert.Equal(1, await groups.RestartAsync("trimmed", "g", At(4)));
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });
        await Eventually.TrueAsync(async () => await groups.DescribeAsync("trimmed", "g") is { Lag: 0, Pending: 0 }, "the events are handled");
        Assert.Equal([4, 4, 5, 5], group.Received.Numbers());

        static StartPosition At(int second) => StartPosition.At(DateTimeOffset.FromUnixTimeSeconds(second));
    }
}
