using AspireRedis.Harness;

namespace AspireRedis.Benchmarks.Orders;

/// <summary>Builds the shop in Benchmarks/SqlShop, and runs its three services on a PostgreSQL server with synchronous commits.</summary>
internal sealed class SqlShopSystem : IAsyncDisposable
{
    private const string Project = "Benchmarks/SqlShop";

    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(5);

    private readonly PeerDatabase _database = new(
        "shared_buffers=512MB", "max_wal_size=4GB", "max_connections=200", "jit=off", "random_page_cost=1.1", "autovacuum_naptime=10s");
    private readonly List<ServiceProcess> _services = [];
    private readonly MailFolder _mails = new();
    private readonly string _orders = ShopServices.NewUrl();
    private long _placed;

    public Uri Orders => new($"{_orders}/orders");

    /// <summary>Builds the peer, and returns the path of its program.</summary>
    public static async Task<string> BuildAsync()
    {
        var folder = Path.Combine(Repository.Root, Project);
        await using var build = ServiceProcess.Start("dotnet", ["build", folder, "-c", "Release", "-v", "q", "--disable-build-servers"]);
        if (await build.WaitForExitAsync(s_bound) != 0)
        {
            throw new InvalidOperationException($"Could not build {Project}:\n{build.Output}");
        }
        return Path.Combine(folder, "bin/Release/net10.0/SqlShop.dll");
    }

    /// <summary>Starts the services, with products that never sell out.</summary>
    public async Task StartAsync(int products)
    {
        var program = await BuildAsync();
        await _database.WaitUntilReadyAsync();
        await _database.QueryAsync(await File.ReadAllTextAsync(Path.Combine(Repository.Root, Project, "schema.sql")));
        await _database.QueryAsync($"insert into products select 'P-' || i, 9.90, 1000000 from generate_series(0, {products - 1}) i");

        var inventory = ShopServices.NewUrl();
        var environment = new Dictionary<string, string?>
        {
            ["ConnectionStrings__shop"] = _database.ConnectionString, ["ServiceKey"] = ShopKeys.Service, ["PickupFolder"] = _mails.Outbox,
            ["InventoryUrl"] = inventory, ["OrdersUrl"] = _orders,
        };
        ShopServices.RunAsDeployed(environment);
        // The services start in turn, because two of them cannot create the same table at the same time.
        foreach (var (role, url) in ((string, string)[])[("inventory", inventory), ("notifications", ShopServices.NewUrl()), ("orders", _orders)])
        {
            _services.Add(ServiceProcess.StartDotNet(program, environment, [role, "--urls", url]));
            await _services[^1].WaitHealthyAsync(new Uri($"{url}/health"));
        }
    }

    /// <summary>Starts standbys, and makes each commit wait for all of them.</summary>
    public Task AddStandbysAsync(int count) => _database.AddStandbysAsync(count);

    /// <summary>Waits until the new orders have their emails and count as sold, and all messages are handled.</summary>
    /// <param name="orders">The number of orders since the last call. Each has one item.</param>
    public async Task SettleAsync(int orders)
    {
        _placed += orders;
        await _mails.TakeAsync(orders, s_bound);
        var isSettled = $"""
            select (select sum(sold) from products) = {_placed} and not exists (
                select from wolverine_inventory.wolverine_incoming_envelopes where status <> 'Handled' union all
                select from wolverine_orders.wolverine_incoming_envelopes where status <> 'Handled' union all
                select from wolverine_notifications.wolverine_incoming_envelopes where status <> 'Handled' union all
                select from wolverine_orders.wolverine_outgoing_envelopes)
            """;
        await _database.WaitUntilAsync(isSettled, "all messages are handled");
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var service in _services)
        {
            await service.DisposeAsync();
        }
        await _database.DisposeAsync();
        _mails.Dispose();
    }
}
