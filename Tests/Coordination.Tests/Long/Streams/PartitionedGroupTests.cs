using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using AspireRedis.Puppet.StreamWorkers;

namespace AspireRedis.Coordination.Tests.Long.Streams;

/// <summary>Tests consumers that share a topic's partitions. The partition key of a number is its last digit.</summary>
public sealed class PartitionedGroupTests
{
    private const int Digits = 10;

    [Fact]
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
