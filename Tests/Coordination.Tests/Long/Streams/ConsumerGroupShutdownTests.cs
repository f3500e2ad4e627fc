using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Long.Streams;

public sealed class ConsumerGroupShutdownTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    // The test would exceed its time limit if the shutdown waited for a blocking read to end.
    private static readonly TimeSpan s_block = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);

    [Fact]
    public async Task Shutdown_at_any_moment_finishes_in_time_and_loses_no_event()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var topic = Numbered.Topic("{any-moment}");
        var received = new List<int>();
        var clock = Stopwatch.StartNew();
        for (var i = 0; i < 60; i++)
        {
            var appending = client.AppendNumbersAsync("{any-moment}", i, 1);
            await using var group = new RunningGroup<Numbered>(client, topic,
                new() { Group = "g" });
            // Stops the group at different times, from before it is connected to long after its blocking read has started.
            await Task.Delay(i % 20);
            await group.StopAsync();
            await group.Completion.WaitAsync(s_bound);
            await appending;
            received.AddRange(group.Received.Numbers());
        }
        Assert.True(clock.Elapsed < s_block, $"{clock.Elapsed}");

        await using var last = new RunningGroup<Numbered>(client, topic, new() { Group = "g" });
        await Eventually.TrueAsync(() => received.Concat(last.Received.Numbers()).Distinct().Count() == 60,
            "all events are handled");
        await Eventually.TrueAsync(async () => await client.Database.PendingAsync("{any-moment}", "g") == 0, "no event is pending");
    }
}
