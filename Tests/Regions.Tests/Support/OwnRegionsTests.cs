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
}
