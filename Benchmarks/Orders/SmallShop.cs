using AspireRedis.Harness;

namespace AspireRedis.Benchmarks.Orders;

internal sealed record SmallProduct(decimal Price, long OnHand, long Reserved = 0, long Sold = 0);

/// <summary>Runs the three services in Benchmarks/SqlShop, either on PostgreSQL or on our library.</summary>
internal abstract class SmallShop(string name, string roleSuffix) : IShop, IAsyncDisposable
{
    protected static readonly TimeSpan Bound = TimeSpan.FromMinutes(5);

    private readonly List<ServiceProcess> _services = [];
    private readonly string _orders = ShopServices.NewUrl();
    private readonly Customers _customers = new();
    private long _placed;

    public string Name => name;

    public Uri Orders => new($"{_orders}/orders");

    /// <summary>Gets a client for the inventory, with the service key.</summary>
    public HttpClient Inventory { get; } = new()
    {
        BaseAddress = new Uri(ShopServices.NewUrl()),
        DefaultRequestHeaders = { Authorization = new("Bearer", ShopKeys.Service) },
    };

    public MailFolder Mails { get; } = new();

    /// <summary>Starts the servers and the services, with products that never sell out.</summary>
    public async Task StartAsync(string program)
    {
        var inventory = Inventory.BaseAddress!.OriginalString;
        var environment = await StartServersAsync();
        environment["ServiceKey"] = ShopKeys.Service;
        environment["PickupFolder"] = Mails.Outbox;
        environment["InventoryUrl"] = inventory;
        environment["OrdersUrl"] = _orders;
        ShopServices.RunAsDeployed(environment);

        // The services start in turn, because two of them cannot create the same table at the same time.
        foreach (var (role, url) in new[] { ("inventory", inventory), ("notifications", ShopServices.NewUrl()), ("orders", _orders) })
        {
            _services.Add(ServiceProcess.StartDotNet(program, environment, [role + roleSuffix, "--urls", url]));
            await _services[^1].WaitHealthyAsync(new Uri($"{url}/health"));
        }
        for (var number = 0; number < Customers.Products; number++)
        {
            await AddProductAsync(Customers.Sku(number), new SmallProduct(9.90m, OnHand: 1_000_000));
        }
    }

    public async Task AddProductAsync(string sku, SmallProduct product)
    {
        using var response = await Inventory.PutAsJsonAsync($"/products/{sku}", product);
        response.EnsureSuccessStatusCode();
    }

    public async Task<SmallProduct> GetProductAsync(string sku) => (await Inventory.GetFromJsonAsync<SmallProduct>($"/products/{sku}"))!;

    /// <summary>Waits until the new orders have their emails, and all messages are handled.</summary>
    public async Task SettleAsync(int orders)
    {
        await Mails.TakeAsync(orders, Bound);
        await WaitUntilHandledAsync();
    }

    /// <summary>Lets customers order for a given time, and checks that each order counts as one sold item.</summary>
    public async Task<OrderRound> RunRoundAsync(int customers, TimeSpan length)
    {
        var round = await _customers.RunRoundAsync(Orders, customers, length, SettleAsync);
        _placed += round.Times.Count;
        var products = await Task.WhenAll(Enumerable.Range(0, Customers.Products).Select(number => GetProductAsync(Customers.Sku(number))));
        var sold = products.Sum(product => product.Sold);
        if (sold != _placed)
        {
            throw new InvalidOperationException($"{GetType().Name} has sold {sold} items for {_placed} orders.");
        }
        return round;
    }

    public virtual async ValueTask DisposeAsync()
    {
        foreach (var service in _services)
        {
            await service.DisposeAsync();
        }
        _customers.Dispose();
        Inventory.Dispose();
        Mails.Dispose();
    }

    /// <summary>Starts the database, and returns the settings with which the services find it.</summary>
    protected abstract Task<Dictionary<string, string?>> StartServersAsync();

    protected abstract Task WaitUntilHandledAsync();
}
