using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.DurableWrites;

/// <summary>Tests which replicas a write waits for while replicas join, leave and are promoted.</summary>
public sealed class WhoMustAcknowledgeTests(SentinelFixture redis)
    : WhoMustAcknowledgeTestBase(redis), IClassFixture<SentinelFixture>
{
    [Fact]
    public async Task Write_to_a_stable_primary_needs_one_WAIT_and_one_ROLE()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        await BothMustAcknowledgeAsync(client, writer);
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");

        for (var i = 0; i < 200; i++)
        {
            await writer.EvaluateAsync(s_count, ["asked"], [], Durability.Replica, default);
        }

        // On a busy machine, a replica can be late, and the writer then asks again.
        Assert.InRange(await client.CallsAsync("role"), 200, 210);
        Assert.InRange(await client.CallsAsync("wait"), 200, 210);
    }

    [Fact]
    public Task Writes_wait_for_a_killed_replica_until_Sentinels_report_it_down()
        => LostReplicaAsync(isFrozen: false);
}
