using AspireRedis.Harness;
using AspireRedis.LocalServers;

namespace AspireRedis.Topology.Tests.Support;

/// <summary>Starts two regions for one test class.</summary>
public sealed class RegionsFixture : ServerFixture
{
    private readonly TemporaryDirectory _directory = new();
    private LocalRegions? _regions;

    public LocalRegions Regions => _regions!;

    public override async Task StartAsync()
        => _regions = await LocalRegions.StartAsync(_directory.Path, latency: TimeSpan.FromMilliseconds(20));

    public override async ValueTask DisposeAsync()
    {
        if (_regions is not null)
        {
            await _regions.DisposeAsync();
        }
        _directory.Dispose();
    }
}
