using AspireRedis.Harness;
using AspireRedis.LocalServers;

namespace AspireRedis.Regions.Tests.Support;

/// <summary>The base of tests that each need two new regions.</summary>
public abstract class OwnRegionsTests : IAsyncLifetime
{
    protected const string A = TwoRegions.A;
    protected const string B = TwoRegions.B;

    private TwoRegions? _regions;

    private protected TwoRegions Regions => _regions!;

    public async Task InitializeAsync() => _regions = await TwoRegions.StartAsync();

    public async Task DisposeAsync() => await Regions.DisposeAsync();

    protected static Task UntilAsync(Func<Task> assertion, string what) => Eventually.HoldsAsync(assertion, what, TwoRegions.Bound);

    /// <summary>Returns the server that starts as a region's primary or main replica.</summary>
    private protected RedisProcess First(string region) => Regions[region][Regions[region].Topology.Primary];

    private protected RedisProcess Second(string region) => Regions[region][Regions[region].Topology.Replicas[0]];
}
