using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Long.Switchover;

public sealed class PlannedSwitchoverTests(SentinelFixture redis)
    : PlannedSwitchoverTestBase(redis), IClassFixture<SentinelFixture>
{
    [Fact]
    public async Task Node_promoted_again_does_not_wait_for_its_former_replicas()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        using var load = new Load(client, writer);
        await Eventually.TrueAsync(() => load.Succeeded > 100, "writes succeed");
        var seen = new HashSet<string>();

        // After four switchovers between three servers, one of them has become the primary for the second time.
        for (var turn = 0; turn < 4; turn++)
        {
            seen.Add(EndPointCollection.ToString((await SwitchOverAsync()).To));
            await redis.Redis.WaitUntilCompleteAsync();
        }

        await load.StopAsync();
        Assert.True(seen.Count < 4);
        Assert.Empty(load.Failures);
    }

    [Fact]
    public async Task Switchover_skips_a_Sentinel_in_TILT_mode()
    {
        // By default, the switchover uses the first Sentinel.
        var tilted = redis.Redis.Topology.Sentinels[0];
        redis.Redis[tilted].Freeze();
        // A Sentinel enters TILT mode if its process was suspended for more than two seconds.
        await Task.Delay(TimeSpan.FromSeconds(3));
        redis.Redis[tilted].Thaw();
        await Eventually.HoldsAsync(async () => Assert.Contains("is in TILT", (await Assert.ThrowsAsync<TimeoutException>(
            () => redis.Redis.WaitUntilCompleteAsync(TimeSpan.FromMilliseconds(500)))).Message, StringComparison.Ordinal),
            "the Sentinel is in TILT mode, and the others can reach it again");
        var before = await redis.Redis.CurrentPrimaryAsync();

        var result = await SwitchOverAsync();

        Assert.Equal(before.Address.ToString(), EndPointCollection.ToString(result.From));
    }
}
