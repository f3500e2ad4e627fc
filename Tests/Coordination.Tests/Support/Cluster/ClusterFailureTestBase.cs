using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;
using Xunit.Abstractions;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>ClusterFailureTests</c> of several tiers share.</summary>
public abstract class ClusterFailureTestBase(ClusterFixture redis, ITestOutputHelper output) : IAsyncLifetime
{
    private protected static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);
    private protected static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");

    public async Task InitializeAsync()
    {
        foreach (var process in redis.Cluster.Processes.Values)
        {
            // A failed test may have left nodes suspended or stopped.
            process.Thaw();
            await process.StartAsync();
        }
        await redis.Cluster.WaitUntilCompleteAsync();
    }

    public Task DisposeAsync() => Task.CompletedTask;

    private protected async Task SwitchOverAsync(int turns)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var tags = Tags.OfAll(redis.Cluster);
        await using var loads = new Loads(client, writer, tags[0], tags[1], tags[2]);
        await Eventually.TrueAsync(() => loads.All(l => l.Succeeded > 50), "all counters accept writes");
        var switchover = Switchover();
        loads.ForgetLongest();

        for (var turn = 0; turn < turns; turn++)
        {
            var before = await redis.Cluster.PrimaryOfAsync(KeySlot.Of(tags[2]));
            var result = await switchover.RunAsync(tags[2]);
            Assert.Equal(before.Address.ToString(), EndPointCollection.ToString(result.From));
            var after = await redis.Cluster.PrimaryOfAsync(KeySlot.Of(tags[2]));
            Assert.Equal(after.Address.ToString(), EndPointCollection.ToString(result.To));
            var counts = loads.Select(l => l.Succeeded).ToList();
            output.WriteLine(
                $"writes delayed by at most {result.Paused.TotalMilliseconds:0} ms, agreed after {result.Elapsed.TotalMilliseconds:0} ms");
            await Eventually.TrueAsync(() => loads.Zip(counts).All(l => l.First.Succeeded > l.Second + 50), "new writes are accepted", s_bound);
            await redis.Cluster.WaitUntilCompleteAsync();
        }

        foreach (var load in loads)
        {
            Assert.Null(await load.CheckAsync(client));
            Assert.Empty(load.Failures);
            Assert.Equal(0, load.Unknown);
        }
        Write("planned switchover, by shard, at levels Replica and Memory", loads);
        Assert.True(client.Deployment.PrimaryOf(tags[2]).Route!.Observer.Last!.IsPlanned);
    }

    private protected ClusterSwitchover Switchover(TimeProvider? clock = null) => new(
        RedisConnectionString.Parse(redis.ConnectionString), NullLogger<ClusterSwitchover>.Instance, clock);

    private protected void Write(string what, Loads loads)
        => output.WriteLine($"{what}: longest waits {string.Join(", ", loads.Select(l => $"{l.Longest.TotalMilliseconds:0}"))} ms");

    /// <summary>Contains two loads for each hash tag: one at level Replica and one at level Memory.</summary>
    private protected sealed class Loads : List<CountingLoad>, IAsyncDisposable
    {
        public Loads(TestClient client, DurableWriter writer, params string[] tags)
        {
            foreach (var tag in tags)
            {
                Add(new CountingLoad(client, $"{Guid.NewGuid():N}:{tag}", writer));
                Add(new CountingLoad(client, $"{Guid.NewGuid():N}:{tag}"));
            }
        }

        public void ForgetLongest() => ForEach(l => l.ForgetLongest());

        public async ValueTask DisposeAsync()
        {
            foreach (var load in this)
            {
                await load.DisposeAsync();
            }
        }
    }
}
