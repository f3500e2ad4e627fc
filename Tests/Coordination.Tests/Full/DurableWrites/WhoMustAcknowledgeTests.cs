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
    public async Task While_nothing_changes_the_primary_is_asked_ten_times_a_second_at_most()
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
    public Task A_killed_replica_is_required_until_Sentinels_report_it_down_and_again_after_its_restart()
        => LostReplicaAsync(isFrozen: false);
}
