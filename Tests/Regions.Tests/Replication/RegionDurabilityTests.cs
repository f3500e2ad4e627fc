using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Replication;

/// <summary>Tests writes at level Region, which must reach the standby before they are acknowledged.</summary>
[Trait("Speed", "Long")]
public sealed class RegionDurabilityTests : IAsyncLifetime
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    private TwoRegions? _regions;

    private TwoRegions Regions => _regions!;

    public async ValueTask InitializeAsync() => _regions = await TwoRegions.StartAsync(TimeSpan.FromMilliseconds(40));

    public async ValueTask DisposeAsync() => await Regions.DisposeAsync();

    [Fact]
    public async Task Region_durability_acknowledges_writes_only_when_the_standby_has_them()
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B, o => o.PromoteAutomatically = true);
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(TwoRegions.A);
        await Eventually.HoldsAsync(() => a.WriteAsync(Durability.Region), "region A accepts writes", s_bound);
        var times = new List<double>();
        for (var i = 0; i < 10; i++)
        {
            var began = Stopwatch.GetTimestamp();
            await a.WriteAsync(Durability.Region);
            times.Add(Stopwatch.GetElapsedTime(began).TotalMilliseconds);
            // Checks without a retry, because the standby must have the write as soon as the write is acknowledged.
            Assert.Empty(a.Acknowledged.Except(await Regions.NumbersAsync(TwoRegions.B)));
        }
        var together = Stopwatch.StartNew();
        await Task.WhenAll(Enumerable.Range(0, 50).Select(_ => a.WriteAsync(Durability.Region)));
        Console.WriteLine($"Level Region with 40 ms latency in each direction: {string.Join(", ", times.Select(t => $"{t:0}"))} ms; 50 together "
            + $"{together.ElapsedMilliseconds} ms");

        await Eventually.HoldsAsync(AssertNotPromotableAsync, "A's Sentinels would not promote a server in region B", s_bound);

        // After the link is cut, writes at level Region are no longer acknowledged, but writes at level Replica still are.
        Regions.CutWayTo(TwoRegions.A, true);
        var acknowledged = a.Acknowledged.Count;
        await Assert.ThrowsAsync<NotDurableException>(() => a.WriteAsync(Durability.Region));
        await a.WriteAsync(Durability.Replica);
        Regions.CutWayTo(TwoRegions.A, false);
        await Eventually.HoldsAsync(() => a.WriteAsync(Durability.Region), "level Region is available again", s_bound);
        foreach (var server in Regions[TwoRegions.B].Topology.Servers)
        {
            Regions[TwoRegions.B][server].Kill();
        }
        await Eventually.HoldsAsync(async () => await Assert.ThrowsAsync<RedisUnavailableException>(() => a.WriteAsync(Durability.Region)),
            "the write is rejected immediately", s_bound);
        foreach (var server in Regions[TwoRegions.B].Topology.Servers)
        {
            await Regions[TwoRegions.B][server].StartAsync();
        }
        await Regions.UntilAttachedAsync();

        // After the loss of region A, region B must have every write that was acknowledged at level Region.
        using var ending = new CancellationTokenSource();
        var writing = Task.WhenAll(Enumerable.Range(0, 4).Select(_ => a.WriteUntilAsync(ending.Token, Durability.Region)));
        await Eventually.TrueAsync(() => a.Acknowledged.Count > acknowledged + 50, "writes are acknowledged");
        Regions.Kill(TwoRegions.A);
        await ending.CancelAsync();
        var b = await Regions.ConnectAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => b.WriteAsync(), "region B accepts writes", s_bound);
        await writing;
        Assert.Empty(a.Acknowledged.Except(await b.ReadAsync()));
    }

    /// <summary>
    /// Checks that region A cannot fail over to the standby's main replica. A's Sentinels discover this server within 10 s, but must
    /// consider it down, because they cannot log in.
    /// </summary>
    private async Task AssertNotPromotableAsync()
    {
        var topology = Regions[TwoRegions.A].Topology;
        var head = Regions[TwoRegions.B].Topology.Primary.Address.ToString();
        foreach (var sentinel in topology.Sentinels)
        {
            var replicas = ((object?[])(await Regions.ExecuteAsync(
                TwoRegions.A, sentinel, "SENTINEL", "REPLICAS", topology.Options.ServiceName))!).Cast<object?[]>().ToList();
            var known = Assert.Single(replicas, r => (string?)r[Array.IndexOf(r, "name") + 1] == head);
            Assert.Contains("s_down", (string)known[Array.IndexOf(known, "flags") + 1]!, StringComparison.Ordinal);
        }
    }
}
