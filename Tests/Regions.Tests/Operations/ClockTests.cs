using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Regions.Tests.Agent;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Regions.Tests.Operations;

/// <summary>Tests that fencing tokens, which come from the primary's clock, rise across a promotion.</summary>
public sealed class ClockTests : OwnRegionsTests
{
    [Fact]
    public async Task Standby_is_promoted_only_after_its_clock_has_passed_all_fencing_tokens()
    {
        var (client, inA, inB) = await Regions.ActivateAsync(options => options.MaxLag = TwoRegions.Bound);
        var witnesses = inB.Operator.Witnesses;
        Assert.InRange(await TokenAsync(client, "first"), 1, (await witnesses.ReadAsync(default)).PermitExpiry * 1000);

        // A primary whose clock is ahead would record this time for its permit.
        var expiry = DateTimeOffset.UtcNow.AddSeconds(25).ToUnixTimeMilliseconds();
        await witnesses.RecordExpiryAsync(expiry, default);

        // The number is the lag of the clock in seconds.
        await AgentHealthTests.UntilAsync(inB, HealthStatus.Degraded, @"^Warning agent-failing:\S* \(\d+\)");
        await inA.StopAsync(default);
        Regions.Kill(A);
        var operation = await Regions.UntilLeaseExpiresAsync();

        var refused = await Assert.ThrowsAsync<RegionException>(() => operation.PromoteAsync(B, acceptLoss: true));

        Assert.Contains("fencing tokens could go back", refused.Message, StringComparison.Ordinal);
        Assert.False(refused.IsChanged);
        await Eventually.HoldsAsync(() => operation.PromoteAsync(B, acceptLoss: true), "b is promoted", TwoRegions.Bound);
        var promoted = await Regions.ConnectAsync(B);
        await SharedRegions.AcceptsAsync(promoted);
        Assert.InRange(await TokenAsync(promoted, "second"), expiry * 1000, long.MaxValue);
    }

    [Fact]
    public async Task Switch_to_a_standby_whose_clock_is_behind_is_undone()
    {
        var (client, _, _) = await Regions.ActivateAsync();

        // A primary whose clock is ahead would write this stamp.
        var stamp = RegionStamp.Parse((string?)await First(A).ExecuteAsync(default, "GET", WritePermit.LastKey));
        var ahead = $"{stamp.Permit} {stamp.Time + TimeSpan.MicrosecondsPerHour} {stamp.RunId} {stamp.ReplicationId}";
        await First(A).ExecuteAsync(default, "SET", WritePermit.LastKey, ahead);

        var refused = await Assert.ThrowsAsync<RegionException>(() => Regions.CreateOperator(B).SwitchAsync(B));

        Assert.Contains("fencing tokens could go back", refused.Message, StringComparison.Ordinal);
        await SharedRegions.AcceptsAsync(client);
    }

    private static async Task<long> TokenAsync(RegionClient client, string name)
    {
        await using var services = new ServiceCollection().AddLogging().AddSingleton(client.Redis)
            .AddRedisCoordinationCore().NamedAfterHost().Services.BuildServiceProvider();
        await using var lease = await services.GetRequiredService<ILeaseProvider>().AcquireAsync(name);
        return lease.FencingToken;
    }
}
