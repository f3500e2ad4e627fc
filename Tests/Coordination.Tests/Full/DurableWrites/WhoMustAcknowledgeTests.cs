using System.Diagnostics;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.DurableWrites;

/// <summary>
/// Tests which replicas a write waits for while replicas join, leave and are promoted. The library does not query the primary for its
/// replicas before each write (see docs/decisions.md).
/// </summary>
public sealed class WhoMustAcknowledgeTests(SentinelFixture redis)
    : WhoMustAcknowledgeTestBase(redis), IClassFixture<SentinelFixture>
{
    [Fact]
    public async Task Writer_polls_a_stable_primary_at_most_ten_times_a_second()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        await BothMustAcknowledgeAsync(client, writer);
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");
        var start = Stopwatch.GetTimestamp();

        for (var i = 0; i < 200; i++)
        {
            await writer.EvaluateAsync(s_count, ["asked"], [], Durability.Replica, default);
        }

        // Allows two additional calls: one at the start, and one after new information from a Sentinel.
        Assert.InRange(await client.CallsAsync("role"), 0, (int)(Stopwatch.GetElapsedTime(start).TotalSeconds * 10) + 2);
        Assert.InRange(await client.CallsAsync("wait"), 200, 300);
    }

    [Fact]
    public Task Writes_wait_for_a_killed_replica_until_Sentinels_report_it_down()
        => LostReplicaAsync(isFrozen: false);
}
