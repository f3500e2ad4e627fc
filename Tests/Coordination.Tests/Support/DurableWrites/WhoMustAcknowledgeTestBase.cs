using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>WhoMustAcknowledgeTests</c> of several tiers share.</summary>
public abstract class WhoMustAcknowledgeTestBase(SentinelFixture redis) : IAsyncLifetime
{
    private protected static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");

    private protected static readonly DurableWriterOptions s_hasty = new() { AcknowledgeTimeout = TimeSpan.FromSeconds(1) };
    private protected static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    public async Task InitializeAsync()
    {
        foreach (var process in redis.Redis.Processes.Values)
        {
            process.Thaw();
            await process.StartAsync();
        }
        await redis.Redis.WaitUntilCompleteAsync();
    }

    public Task DisposeAsync() => Task.CompletedTask;

    private protected async Task LostReplicaAsync(bool isFrozen)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_hasty);
        await BothMustAcknowledgeAsync(client, writer);
        var lost = await AReplicaAsync();
        Lose();
        await OneOfTwoUntilReportedAsync();
        await Eventually.HoldsAsync(() => CountAsync(writer), "the other replica's acknowledgement is enough", s_bound);

        lost.Thaw();
        await lost.StartAsync();
        await redis.Redis.WaitUntilCompleteAsync();
        await BothMustAcknowledgeAsync(client, writer);
        Lose();
        await OneOfTwoUntilReportedAsync();

        // On a busy machine, the Sentinels may report the loss before the write begins. One replica is then enough.
        async Task OneOfTwoUntilReportedAsync()
        {
            if (await Record.ExceptionAsync(() => CountAsync(writer)) is { } exception)
            {
                var thrown = Assert.IsType<NotDurableException>(exception);
                Assert.Equal((2, 1), (thrown.Required, thrown.Acknowledged));
            }
            else
            {
                Assert.Contains(Reported(client, lost), replica => replica.State == ReplicaState.Down);
            }
        }

        void Lose()
        {
            if (isFrozen)
            {
                lost.Freeze();
            }
            else
            {
                lost.Kill();
            }
        }
    }

    private protected static async Task<int> CountAsync(DurableWriter writer)
        => (int)await writer.EvaluateAsync(s_count, ["acknowledged"], [], Durability.Replica, default);

    /// <summary>Returns the Sentinels' latest reports about a replica.</summary>
    private protected static List<ReportedReplica> Reported(TestClient client, RedisProcess replica)
    {
        var reported = client.Shard.Follower!.RecentViews().SelectMany(view => view.Replicas);
        return [.. reported.Where(candidate => candidate.Node.Equals(replica.Node.Address.EndPoint))];
    }

    private protected static Task BothMustAcknowledgeAsync(TestClient client, DurableWriter writer) => Eventually.HoldsAsync(
        async () =>
        {
            await CountAsync(writer);
            var reported = client.Shard.Follower!.RecentViews().SelectMany(view => view.RunningReplicas);
            Assert.Equal(3 * 2, reported.Count(replica => replica.IsCandidate));
        },
        "all Sentinels report both replicas", s_bound);

    private protected async Task<RedisProcess> AReplicaAsync()
    {
        var primary = await redis.Redis.CurrentPrimaryAsync();
        return redis.Redis[redis.Redis.Topology.Servers.First(n => n != primary)];
    }
}
