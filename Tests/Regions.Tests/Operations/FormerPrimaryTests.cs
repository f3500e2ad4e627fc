namespace AspireRedis.Regions.Tests.Operations;

/// <summary>Tests operations while a former primary of the active region does not respond.</summary>
[Trait("Speed", "Long")]
public sealed class FormerPrimaryTests : OwnRegionsTests
{
    [Fact]
    public async Task Promotion_of_the_last_server_makes_the_Sentinels_forget_the_dead_one()
    {
        var (a, _, _) = await Regions.ActivateAsync(options => options.FailoverTimeout = options.DownAfter);
        Second(A).Kill();
        First(A).Kill();
        await File.AppendAllLinesAsync(Directory.GetFiles(Second(A).Directory, "*.conf").Single(), ["", "replica-priority 0"]);
        await Second(A).StartAsync();
        var operation = await Regions.UntilLeaseExpiresAsync();

        await Assert.ThrowsAsync<RegionException>(() => operation.PromoteAsync(A));
        await UntilAsync(() => operation.PromoteAsync(A, acceptLoss: true), "the last server is promoted");

        Assert.Equal(Second(A).Node, await Regions[A].CurrentPrimaryAsync());
        await SharedRegions.AcceptsAsync(a);
    }

    [Fact]
    public async Task Switch_waits_until_the_permit_of_a_frozen_former_primary_has_expired()
    {
        await Regions.ActivateAsync(Configure);
        await using var operation = new RegionOperator(Regions.OptionsFor(B, Configure));
        var expiry = (long)(await First(A).ExecuteAsync(default, "PEXPIRETIME", WritePermit.Key))!;
        First(A).Freeze();
        await Regions[A].WaitForPrimaryOtherThanAsync(First(A).Node);
        await UntilAsync(
            async () => Assert.Equal((await Regions.InfoAsync(A, Second(A).Node)).Id, (await Regions.InfoAsync(B, First(B).Node)).Id),
            "region B follows the failover");

        await UntilAsync(() => operation.SwitchAsync(B), "the switch succeeds");

        Assert.InRange(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), expiry, long.MaxValue);

        static void Configure(RegionOptions options)
        {
            options.LeaseTtl = TimeSpan.FromSeconds(15);
            options.MaxPause = options.LeaseTtl;
        }
    }
}
