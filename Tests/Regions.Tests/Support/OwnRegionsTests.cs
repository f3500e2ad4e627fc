using System.Security.Cryptography;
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

    public async ValueTask InitializeAsync() => _regions = await TwoRegions.StartAsync();

    public async ValueTask DisposeAsync()
    {
        await Regions.DisposeAsync();
        GC.SuppressFinalize(this);
    }

    protected static Task UntilAsync(Func<Task> assertion, string what) => Eventually.HoldsAsync(assertion, what, TwoRegions.Bound);

    /// <summary>Writes 100 keys to the primary, which the replica will need about 2 s to load in its next full sync.</summary>
    private protected static async Task SlowDownFullSyncAsync(RedisProcess primary, RedisProcess replica)
    {
        await replica.ExecuteAsync(
            default, "CONFIG", "SET", "key-load-delay", "20000", "loading-process-events-interval-bytes", "1024");
        for (var i = 0; i < 100; i++)
        {
            await primary.ExecuteAsync(default, "SET", $"note:{i}", RandomNumberGenerator.GetHexString(2000));
        }
    }

    /// <summary>Returns the server that starts as a region's primary or main replica.</summary>
    private protected RedisProcess First(string region) => Regions[region][Regions[region].Topology.Primary];

    private protected RedisProcess Second(string region) => Regions[region][Regions[region].Topology.Replicas[0]];
}
