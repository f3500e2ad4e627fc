using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Connection;

/// <summary>Kills and restarts nodes while clients write, first one node at a time, and then all nodes together.</summary>
[Trait("Speed", "Long")]
public sealed class RestartTests(SentinelFixture redis) : IClassFixture<SentinelFixture>
{
    private static readonly RedisScript s_add = RedisScript.Load<TestClient>("add", repeatable: true);
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(90);

    [Fact]
    public async Task Rolling_and_simultaneous_restarts_lose_no_acknowledged_write()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var acknowledged = new List<int>();
        using var stopping = new CancellationTokenSource();
        var writing = Task.Run(async () =>
        {
            for (var i = 0; !stopping.IsCancellationRequested; i++)
            {
                try
                {
                    await writer.EvaluateAsync(s_add, ["restarts"], [i], Durability.Replica, default);
                    lock (acknowledged)
                    {
                        acknowledged.Add(i);
                    }
                }
                catch (Exception e) when (e is NotDurableException or RedisUnavailableException or RedisOutcomeUnknownException)
                {
                    // Unacknowledged writes do not count.
                }
                await Task.Delay(5);
            }
        });
        foreach (var node in redis.Redis.Topology.Nodes)
        {
            await WritesGoOnAsync();
            redis.Redis[node].Kill();
            await redis.Redis[node].StartAsync();
            await redis.Redis.WaitUntilCompleteAsync(s_bound);
        }
        await WritesGoOnAsync();
        foreach (var node in redis.Redis.Topology.Nodes)
        {
            redis.Redis[node].Kill();
        }
        await Task.WhenAll(redis.Redis.Topology.Nodes.Select(n => redis.Redis[n].StartAsync()));
        await redis.Redis.WaitUntilCompleteAsync(s_bound);
        await WritesGoOnAsync();

        await stopping.CancelAsync();
        await writing;
        var present = (await client.Database.SetMembersAsync("restarts")).Select(v => (int)v).ToHashSet();
        Assert.DoesNotContain(acknowledged, i => !present.Contains(i));

        Task WritesGoOnAsync()
        {
            int before;
            lock (acknowledged)
            {
                before = acknowledged.Count;
            }
            return Eventually.TrueAsync(
                () =>
                {
                    lock (acknowledged)
                    {
                        return acknowledged.Count > before + 20;
                    }
                },
                "writes are acknowledged", s_bound);
        }
    }
}
