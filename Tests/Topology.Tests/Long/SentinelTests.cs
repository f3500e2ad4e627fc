using AspireRedis.Harness;
using Xunit;

namespace AspireRedis.Topology.Tests.Long;

public sealed class SentinelTests(SentinelFixture fixture) : IClassFixture<SentinelFixture>
{
    [Fact]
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
