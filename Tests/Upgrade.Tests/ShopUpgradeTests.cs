using System.Net;
using AspireRedis.Chaos.Checking;
using AspireRedis.Chaos.Regions;
using AspireRedis.Contracts;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Regions;
using AspireRedis.Topology;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.Upgrade.Tests;

/// <summary>Upgrades the shop in two regions: first the standby, which then takes over, and then the other region.</summary>
/// <remarks>The instances of a format before the previous one all stop first.</remarks>
[Trait("Speed", "Long")]
[Collection(nameof(StoredFormat))]
public sealed class ShopUpgradeTests : IAsyncLifetime
{
    private const string PaymentDelay = "Orders__PaymentDelay";

    private readonly TemporaryDirectory _directory = new();
    private readonly Dictionary<string, RegionSite> _sites = [];
    private LocalRegions? _regions;

    private LocalRegions Regions => _regions!;

    private string Mails => Path.Combine(_directory.Path, "mail");

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_sites.Values.Select(site => site.DisposeAsync().AsTask()));
        await (_regions?.DisposeAsync() ?? default);
        _directory.Dispose();
    }

    [Fact]
    public Task Shop_of_format_1_keeps_its_orders_stock_and_sales() => UpgradeAsync(StoredFormat.One);

    [Fact]
    public Task Shop_of_format_2_keeps_its_orders_stock_and_sales() => UpgradeAsync(StoredFormat.Two);

    [Fact]
    public Task Shop_of_format_3_keeps_its_orders_stock_and_sales() => UpgradeAsync(StoredFormat.Three);

    [Fact]
    public Task Shop_of_format_4_keeps_its_orders_stock_and_sales() => UpgradeAsync(StoredFormat.Four);

    private static async Task<List<RedisUser>> ReadUsersAsync(string checkout)
    {
        var lines = await File.ReadAllLinesAsync(Path.Combine(checkout, "deploy", "compose", "redis", "servers.acl"));
        var users = lines.Select(line => line.Split(' ', 2)).Select(parts => new RedisUser(parts[0], parts[1]));
        return [.. users.Where(user => ShopService.All.Any(service => service.User == user.Name))];
    }

    private static async Task AssertOrdersAsync(RegionSite site, Dictionary<string, string> orders)
    {
        await site.Orders.UntilAsync($"/orders/{orders["ann"]}", "status=confirmed userId=ann total=49.90");
        await site.Orders.UntilAsync($"/orders/{orders["bob"]}", "status=rejected userId=bob total=12000");
        await site.Orders.UntilAsync($"/orders/{orders["cem"]}", "status=confirmed userId=cem total=99.80");
        await site.Orders.UntilAsync($"/orders/{orders["dee"]}", "status=confirmed userId=dee total=199.60");
        await site.Orders.UntilAsync($"/orders/{orders["eve"]}", "status=rejected userId=eve total=12000");
        await site.Inventory.UntilAsync("/products/piano", "onHand=3 reserved=0 price=12000");
        Assert.Equal(orders["ann"], await site.OrderAsync("ann", "chair", 1));
    }

    private static async Task AssertChairsAsync(RegionSite site, int sold)
    {
        await site.Inventory.UntilAsync("/products/chair", $"onHand={100 - sold} reserved=0");
        await site.Inventory.UntilAsync("/products/chair/sales", $"unitsSold={sold}");
    }

    private async Task UpgradeAsync(StoredFormat format)
    {
        await format.BuildAsync([.. ShopService.All.Select(service => service.Project), "deploy/Regions.Agent"]);
        var options = new RedisTopologyOptions { Replicas = 1, ServiceUsers = await ReadUsersAsync(format.Checkout) };
        _regions = await LocalRegions.StartAsync(Path.Combine(_directory.Path, "redis"), options);
        var old = await DeployAsync("us", format.Checkout);
        await DeployAsync("eu", format.Checkout);
        var orders = await FinishOrdersAsync(old);

        var standby = format == StoredFormat.Previous
            ? await UpgradeStandbyAsync(old, orders)
            : await UpgradeAfterStopAsync(old, orders);
        await SwitchAsync(standby);
        if (format == StoredFormat.One)
        {
            // This is an upgrade step of 0.2.0.
            await standby.Orders.UntilAsync($"/orders/{orders["ann"]}", "status=confirmed");
            using var rebuilding = await standby.Inventory.Http.PostAsync("/sales/rebuild", content: null);
            Assert.Equal(HttpStatusCode.Accepted, rebuilding.StatusCode);
        }

        await AssertOrdersAsync(standby, orders);
        await AssertChairsAsync(standby, sold: 7);

        var upgraded = await DeployAsync("us", checkout: null);
        await SwitchAsync(upgraded);
        orders["fay"] = await upgraded.OrderAsync("fay", "chair", 8);
        await AssertOrdersAsync(upgraded, orders);
        await AssertChairsAsync(upgraded, sold: 15);
        await Eventually.HoldsAsync(() => AssertOneMailEachAsync(orders.Values), "each order has one email");
        foreach (var service in _sites.Values.SelectMany(site => site.Services.Append(site.Agent)))
        {
            await service.UntilAsync("/health", "status=Healthy");
        }
    }

    private async Task<RegionSite> UpgradeStandbyAsync(RegionSite old, Dictionary<string, string> orders)
    {
        var standby = await DeployAsync("eu", checkout: null);
        await LeaveOrdersOpenAsync(old, orders);
        return standby;
    }

    private async Task<RegionSite> UpgradeAfterStopAsync(RegionSite old, Dictionary<string, string> orders)
    {
        await LeaveOrdersOpenAsync(old, orders);
        await StopAsync("eu");
        await DeployAsync("us", checkout: null);
        return await DeployAsync("eu", checkout: null);
    }

    private async Task<Dictionary<string, string>> FinishOrdersAsync(RegionSite site)
    {
        await Eventually.HoldsAsync(() => site.Inventory.Http.PutProductAsync("chair", stock: 100), "the region accepts writes");
        await site.Inventory.Http.PutProductAsync("piano", stock: 3, price: 12_000);
        var orders = new Dictionary<string, string>
        {
            ["ann"] = await site.OrderAsync("ann", "chair", 1),
            ["bob"] = await site.OrderAsync("bob", "piano", 1),
        };
        await Eventually.HoldsAsync(() => AssertOneMailEachAsync(orders.Values), "each order has one email");
        return orders;
    }

    /// <summary>Leaves an email that was not sent, and two payments whose results are still timers. Then kills the services.</summary>
    private static async Task LeaveOrdersOpenAsync(RegionSite site, Dictionary<string, string> orders)
    {
        await site.Services.Single(service => service.Project == ShopServices.NotificationsWorker).StopAsync();
        orders["cem"] = await site.OrderAsync("cem", "chair", 2);
        await AssertChairsAsync(site, sold: 3);

        await site.Orders.StopAsync();
        site.Orders.OwnSettings[PaymentDelay] = "00:00:20";
        await site.Orders.StartAsync();
        orders["dee"] = await site.OrderAsync("dee", "chair", 4);
        orders["eve"] = await site.OrderAsync("eve", "piano", 1);
        await site.Orders.UntilAsync($"/orders/{orders["dee"]}", "status=awaitingPayment");
        await site.Orders.UntilAsync($"/orders/{orders["eve"]}", "status=awaitingPayment");
        site.Orders.Kill();
        site.Inventory.Kill();
    }

    private async Task StopAsync(string region)
    {
        if (_sites.Remove(region, out var site))
        {
            await site.DisposeAsync();
        }
    }

    /// <summary>Replaces the agent and the services of a region. Each checkout brings the rules of its Redis users.</summary>
    private async Task<RegionSite> DeployAsync(string region, string? checkout)
    {
        await StopAsync(region);
        foreach (var user in await ReadUsersAsync(checkout ?? Repository.Root))
        {
            string[] command = ["ACL", "SETUSER", user.Name, "resetkeys", "resetchannels", "-@all", "clearselectors", .. user.Rules.Split(' ')];
            var servers = Regions[region].Topology.Servers.Select(server => Regions[region][server]);
            await Task.WhenAll(servers.Select(server => server.ExecuteAsync(CancellationToken.None, command)));
        }

        var none = new Dictionary<string, string?>();
        var site = new RegionSite(Regions, region, _directory.Path, Mails, none, none, isChecked: true, checkout);
        _sites[region] = site;
        await site.StartAsync(CancellationToken.None);
        await Poll.UntilAsync(site.MissingAsync, LocalDeployment.DefaultBound, $"{region} is healthy", CancellationToken.None);
        return site;
    }

    private async Task SwitchAsync(RegionSite standby)
    {
        var options = new RegionOptions();
        options.Bind(new ConfigurationBuilder().AddInMemoryCollection(Regions.ConfigurationOf(standby.Name, control: true)).Build());
        await using var operation = new RegionOperator(options);
        await Eventually.TrueAsync(
            async () => (await operation.StatusAsync()).Regions.Single(region => region.Name == standby.Name).IsInSync,
            $"{standby.Name} is in sync",
            LocalDeployment.DefaultBound);
        await operation.SwitchAsync(standby.Name);
    }

    private async Task AssertOneMailEachAsync(IEnumerable<string> orderIds)
    {
        var mails = await StateReader.MailsAsync(Mails);
        Assert.Equal(orderIds.Order(StringComparer.Ordinal), mails.Select(mail => mail.OrderId).Order(StringComparer.Ordinal));
    }
}
