using AspireRedis.Coordination;
using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Agent;

/// <summary>Tests an active region that returns before anyone has promoted the standby.</summary>
public sealed class RestartTests : OwnRegionsTests
{
    [Fact]
    public async Task Region_that_restarts_with_all_its_data_needs_no_operator()
    {
        var (a, _, _) = await Regions.ActivateAsync();

        Regions.Kill(A);
        await Regions.ReviveAsync(A);

        await Eventually.HoldsAsync(() => a.WriteAsync(Durability.Region), "both regions have a new write", TwoRegions.Bound);
        Assert.Empty(a.Acknowledged.Except(await Regions.NumbersAsync(B)));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Main_replica_keeps_its_role_while_it_loads_a_new_copy(bool isSentinelFrozen)
    {
        var (a, _, _) = await Regions.ActivateAsync();
        await SlowDownFullSyncAsync(primary: First(A), replica: First(B));
        var sentinel = Regions[B][Regions[B].Topology.Sentinels[0]];
        if (isSentinelFrozen)
        {
            // Each check of the agent waits for this Sentinel, so the load ends in the middle of a check.
            sentinel.Freeze();
        }

        Regions.Kill(A);
        await Regions.ReviveAsync(A);

        await UntilAsync(() => a.WriteAsync(Durability.Region), "both regions have a new write");
        sentinel.Thaw();
        await UntilAsync(() => a.WriteAsync(Durability.Region), "both regions have another write");
        Assert.Empty(a.Acknowledged.Except(await Regions.NumbersAsync(B)));
        var secondCopy = $"{Second(B).Node.Address} now replicates from";
        Assert.DoesNotContain(Regions.Log, line => line.StartsWith(secondCopy, StringComparison.Ordinal));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Region_that_returns_with_less_data_does_not_overwrite_the_standby(bool isEmpty)
    {
        var (a, inA, inB) = await Regions.ActivateAsync();
        var lengths = AppendOnlyFiles().ToDictionary(path => path, path => isEmpty ? 0 : new FileInfo(path).Length);
        var stamp = await StampAsync();
        await Eventually.TrueAsync(async () => await StampAsync() != stamp, "the primary has written another stamp");
        await a.WriteAsync(Durability.Region);

        // Not even a standby without an agent may copy the region.
        await inB.DisposeAsync();
        Regions.Kill(A);
        foreach (var (path, length) in lengths)
        {
            using var file = File.OpenWrite(path);
            file.SetLength(length);
        }
        await Regions.ReviveAsync(A);

        await Eventually.TrueAsync(() => inA.Attention is not null, "the agent asks for an operator", TwoRegions.Bound);
        Assert.Contains("region promote b", inA.Attention, StringComparison.Ordinal);
        await Regions.StartAgentAsync(B);
        var operation = await Regions.UntilLeaseExpiresAsync();
        await Assert.ThrowsAsync<RegionNotActiveException>(() => a.WriteAsync());
        await operation.PromoteAsync(B);
        Assert.Empty(a.Acknowledged.Except(await Regions.NumbersAsync(B)));

        async Task<string?> StampAsync()
            => (string?)await Regions.ExecuteAsync(A, Regions[A].Topology.Primary, "GET", WritePermit.LastKey);
    }

    [Fact]
    public async Task Restarted_region_that_flushes_late_continues_only_with_consent()
    {
        var (a, inA, _) = await Regions.ActivateAsync();
        Regions.Kill(A);
        foreach (var server in Regions[A].Topology.Servers)
        {
            var configuration = Directory.GetFiles(Regions[A][server].Directory, "*.conf").Single();
            await File.AppendAllLinesAsync(configuration, ["", "appendfsync everysec"]);
        }
        await Regions.ReviveAsync(A);

        var operation = await Regions.UntilLeaseExpiresAsync();
        await Eventually.TrueAsync(() => inA.Attention is not null, "the agent asks for an operator", TwoRegions.Bound);
        Assert.Contains("appendfsync always", inA.Attention, StringComparison.Ordinal);
        await Assert.ThrowsAsync<RegionException>(() => operation.PromoteAsync(A));
        await operation.PromoteAsync(A, acceptLoss: true);

        await Eventually.HoldsAsync(() => a.WriteAsync(Durability.Region), "both regions have a new write", TwoRegions.Bound);
        Assert.Null(inA.Attention);
    }

    [Fact]
    public async Task Restarted_primary_cannot_use_its_old_write_permit()
    {
        var (a, inA, _) = await Regions.ActivateAsync();
        var primary = Regions[A].Topology.Primary;
        await inA.DisposeAsync();
        await Regions.ExecuteAsync(A, primary, "EXPIRE", WritePermit.Key, 600);
        var written = await Regions.NumbersAsync(A);

        Regions.Kill(A);
        await Regions.ReviveAsync(A);

        await Eventually.HoldsAsync(
            async () =>
            {
                var refused = await Assert.ThrowsAsync<RedisUnavailableException>(() => a.WriteAsync());
                Assert.Contains("has not checked", refused.ToString(), StringComparison.Ordinal);
            },
            "the server refuses a write", TwoRegions.Bound);
        Assert.Equal(written, await Regions.NumbersAsync(A));
    }

    private IEnumerable<string> AppendOnlyFiles() => Regions[A].Topology.Servers
        .SelectMany(server => Directory.GetFiles(Regions[A][server].Directory, "*.incr.aof", SearchOption.AllDirectories));
}
