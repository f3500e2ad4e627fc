using AspireRedis.Harness;

namespace AspireRedis.Topology.Tests;

public sealed class SentinelTests(SentinelFixture fixture) : IClassFixture<SentinelFixture>
{
    [Fact]
    public async Task Error_lists_what_is_missing_from_an_incomplete_topology()
    {
        var redis = fixture.Redis;
        await redis.WaitUntilCompleteAsync();
        var sentinel = redis[redis.Topology.Sentinels[2]];
        sentinel.Kill();

        // On a busy machine, the wait can time out before it has checked every node. Its message then does not mention the Sentinel.
        await Eventually.HoldsAsync(
            async () =>
            {
                var error = await Assert.ThrowsAsync<TimeoutException>(() => redis.WaitUntilCompleteAsync(TimeSpan.FromSeconds(1)));
                Assert.True(error.Message.Contains($"{sentinel.Node.Port}", StringComparison.Ordinal), error.Message);
            },
            "the timeout message contains the port of the killed Sentinel");

        await sentinel.RestartAsync();
        await redis.WaitUntilCompleteAsync();
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Sentinels_replace_a_frozen_primary_and_it_rejoins_as_a_replica()
    {
        var redis = fixture.Redis;
        await redis.WaitUntilCompleteAsync();
        Assert.EndsWith(",serviceName=shop", fixture.ConnectionString, StringComparison.Ordinal);
        var first = await redis.CurrentPrimaryAsync();

        redis[first].Freeze();
        var promoted = await redis.WaitForPrimaryOtherThanAsync(first);
        redis[first].Thaw();

        await redis.WaitUntilCompleteAsync();
        Assert.Equal(promoted, await redis.CurrentPrimaryAsync());
        var role = Assert.IsType<object?[]>(await redis[first].ExecuteAsync(default, "ROLE"));
        Assert.Equal("slave", role[0]);
    }
}
