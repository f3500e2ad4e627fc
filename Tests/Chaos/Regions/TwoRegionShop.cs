using AspireRedis.Chaos.Shop;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;

namespace AspireRedis.Chaos.Regions;

/// <summary>Runs the whole shop in two regions as local processes.</summary>
internal sealed class TwoRegionShop : IAsyncDisposable
{
    public const string FirstActive = "us";
    public const string FirstStandby = "eu";

    private static readonly TimeSpan s_wholeBound = TimeSpan.FromMinutes(3);

    private readonly List<RegionSite> _sites = [];
    private LocalRegions? _regions;
    private RegionLines? _lines;

    private TwoRegionShop(string directory) => MailDirectory = Directory.CreateDirectory(Path.Combine(directory, "mail")).FullName;

    public string MailDirectory { get; }

    public LocalRegions Regions => _regions ?? throw new InvalidOperationException("The regions have not been started.");

    public RegionLines Lines => _lines ?? throw new InvalidOperationException("The regions have not been started.");

    public IReadOnlyList<RegionSite> Sites => _sites;

    public RegionSite this[string region] => _sites.First(s => s.Name == region);

    /// <summary>Starts all processes and waits until they are healthy.</summary>
    /// <param name="directory">The directory for data, logs and emails.</param>
    /// <param name="latency">The latency of the link between the regions in each direction.</param>
    /// <param name="durability">The durability level of the services.</param>
    /// <param name="automatic">Whether the agents promote their region automatically.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Cancellation stops all started processes.</param>
    /// <param name="isChecked">Whether the services in the initially active region check the write permit.</param>
    /// <exception cref="TimeoutException">The regions did not become healthy in time. The message says what is missing.</exception>
    public static async Task<TwoRegionShop> StartAsync(string directory, TimeSpan latency, Durability durability, bool automatic,
        CancellationToken cancellationToken, bool isChecked = true)
    {
        var shop = new TwoRegionShop(directory);
        try
        {
            var options = new RedisTopologyOptions { Replicas = 1, ServerSettings = ["crash-memcheck-enabled no"] }.ForShop();
            shop._regions = await LocalRegions.StartAsync(Path.Combine(directory, "redis"), options, latency, FirstActive, FirstStandby,
                cancellationToken: cancellationToken);
            var settings = ShopUnderTest.SettingsFor(durability);
            string[] names = [FirstActive, FirstStandby];
            shop._lines = new RegionLines(shop._regions, names);
            foreach (var name in names)
            {
                var agent = new Dictionary<string, string?>
                {
                    ["Regions__PromoteAutomatically"] = $"{automatic}", ["Regions__Witnesses"] = shop._lines.WitnessesOf(name),
                };
                var site = new RegionSite(shop._regions, name, directory, shop.MailDirectory, settings, agent,
                    isChecked || name != FirstActive);
                shop._sites.Add(site);
                await site.StartAsync(cancellationToken);
            }
            await shop.WaitUntilWholeAsync(cancellationToken);
            return shop;
        }
        catch
        {
            await shop.DisposeAsync();
            throw;
        }
    }

    /// <summary>Waits until all processes are healthy, either in both regions or in the region <paramref name="only"/>.</summary>
    /// <exception cref="TimeoutException">The processes did not become healthy in time. The message says what is missing.</exception>
    public async Task WaitUntilWholeAsync(CancellationToken cancellationToken, string? only = null)
        => await Poll.UntilAsync(
            async token =>
            {
                string? missing = null;
                foreach (var site in _sites.Where(s => only is null || s.Name == only))
                {
                    missing ??= await site.MissingAsync(token) is { } what ? $"{site.Name}: {what}" : null;
                }
                return missing;
            },
            s_wholeBound, only is null ? "both regions are healthy" : $"{only} is healthy", cancellationToken);

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_sites.Select(s => s.DisposeAsync().AsTask()));
        if (_lines is not null)
        {
            await _lines.DisposeAsync();
        }
        if (_regions is not null)
        {
            await _regions.DisposeAsync();
        }
    }
}
