using System.Globalization;
using System.Net;
using System.Net.Http.Json;
using AspireRedis.Contracts;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Regions;
using AspireRedis.Topology;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Orders;

/// <summary>
/// Runs the shop's services as processes, at durability level Replica. They use either a primary with two replicas and three Sentinels, or
/// a cluster of three primaries with one replica for each.
/// </summary>
internal sealed class OrderSystem : IAsyncDisposable
{
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(5);

    private readonly LocalDeployment _redis;
    private readonly ConnectionMultiplexer _connection;
    private readonly LocalShop _shop;
    private readonly List<System.Diagnostics.Process> _beside = [];
    private readonly MailFolder _mails = new();
    private readonly string _telemetry = ShopServices.NewUrl();
    private int _unsettled;

    private OrderSystem(LocalDeployment redis, ConnectionMultiplexer connection, int partitions)
    {
        (_redis, _connection) = (redis, connection);
        _shop = new LocalShop(redis.ConnectionString, new() { MailDirectory = _mails.Outbox });
        (Partitions, Ours) = (new ShopPartitions(partitions), new Uri(_shop.Orders[0].Address, "/orders"));
        Region = new RegionOptions
        {
            Name = "home",
            Regions =
            {
                new RegionDefinition
                {
                    Name = "home",
                    ConnectionString = redis.ConnectionString,
                    Servers = string.Join(',', redis.Nodes.Where(n => n.Role != RedisRole.Sentinel).Select(n => n.Address)),
                },
            },
        };
        _shop.Settings["Redis__Durability"] = redis.Nodes.Any(node => node.Role == RedisRole.Replica) ? "Replica" : null;
        _shop.Settings["Orders__Partitions"] = partitions.ToString(CultureInfo.InvariantCulture);
        // No machine reaches this limit, so no order is refused.
        _shop.Settings["RateLimits__orders__TokenLimit"] = _shop.Settings["RateLimits__orders__TokensPerPeriod"] = "1000000";
        // There is no load balancer that needs time to notice a shutdown.
        _shop.Settings["Drain__For"] = "00:00:00";
        ShopServices.RunAsDeployed(_shop.Settings);
        Customers = new HttpClient(new SocketsHttpHandler { MaxConnectionsPerServer = 256 });
    }

    /// <summary>Gets the partitions of the shop's keys.</summary>
    public ShopPartitions Partitions { get; }

    public HttpClient Customers { get; }

    public Uri Ours { get; }

    public Uri Floor { get; private set; } = null!;

    public Uri TwoHops { get; private set; } = null!;

    public IDatabase Database => _connection.GetDatabase();

    public IServer Server => Primaries.First();

    /// <summary>Gets the primary, or all primaries of a cluster.</summary>
    public IEnumerable<IServer> Primaries => _connection.GetServers().Where(s => !s.IsReplica);

    /// <summary>Gets the options of the region in which the services can run.</summary>
    public RegionOptions Region { get; }

    /// <summary>Starts the services on a Sentinel deployment.</summary>
    /// <param name="suite">The suite that runs the services for comparison, or null to leave them out.</param>
    /// <param name="partitions">The number of partitions of the shop's keys.</param>
    public static async Task<OrderSystem> StartAsync(ISuite? suite, int partitions)
        => await StartAsync(await LocalRedis.StartAsync(RedisTopology.Create(new RedisTopologyOptions().ForShop())), suite, partitions);

    /// <summary>Starts the services on one server, which syncs each commit to disk before it replies.</summary>
    public static async Task<OrderSystem> StartOnOneServerAsync()
    {
        var options = new RedisTopologyOptions { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.AofAlways };
        return await StartAsync(await LocalRedis.StartAsync(RedisTopology.Create(options.ForShop())), suite: null, partitions: 1);
    }

    /// <summary>Starts the services on a cluster.</summary>
    public static async Task<OrderSystem> StartOnClusterAsync(int partitions) => await StartAsync(
        await LocalCluster.StartAsync(RedisClusterTopology.Create(new RedisClusterOptions().ForShop())), suite: null, partitions);

    private static async Task<OrderSystem> StartAsync(LocalDeployment redis, ISuite? suite, int partitions)
    {
        var direct = await redis.DirectConnectionStringAsync();
        var system = new OrderSystem(redis, await ConnectionMultiplexer.ConnectAsync(direct + ",allowAdmin=true"), partitions);
        if (suite is not null)
        {
            await system.StartBesideAsync(suite, direct);
        }
        await system.StartServicesAsync();
        return system;
    }

    private async Task StartBesideAsync(ISuite suite, string primary)
    {
        var (floor, twoHops) = (ShopServices.NewUrl(), ShopServices.NewUrl());
        _beside.Add(Worker.Start(suite, FloorService.Verb, floor, primary));
        _beside.Add(Worker.Start(suite, FloorService.Verb, twoHops, primary, floor));
        _beside.Add(Worker.Start(suite, TelemetrySink.Verb, _telemetry));
        (Floor, TwoHops) = (new($"{floor}/orders"), new($"{twoHops}/orders"));
        foreach (var url in (string[])[floor, twoHops, _telemetry])
        {
            await Poll.UntilAsync(async token =>
            {
                using var answer = await Customers.GetAsync(new Uri($"{url}/health"), token);
                return null;
            }, TimeSpan.FromSeconds(30), "the services for comparison answer", default);
        }
    }

    /// <summary>Restarts the services and waits until they are healthy.</summary>
    /// <param name="telemetry">Whether the services export traces, metrics and logs.</param>
    /// <param name="inRegion">Whether the services run in a region, so that every script checks the permission to write.</param>
    public async Task StartServicesAsync(bool telemetry = false, bool inRegion = false)
    {
        var home = Region.Regions[0];
        foreach (var (name, value) in ((string, string)[])[("Name", Region.Name), ("Regions__0__Name", home.Name),
            ("Regions__0__ConnectionString", home.ConnectionString), ("Regions__0__Servers", home.Servers)])
        {
            _shop.Settings[$"Regions__{name}"] = inRegion ? value : null;
        }
        if (inRegion)
        {
            var runId = await Database.ScriptEvaluateAsync("return string.match(redis.call('INFO', 'server'), 'run_id:(%x+)')");
            await Database.StringSetAsync("redis:region:last", $"{home.Name} 1 0 {runId} -");
            await Database.StringSetAsync("redis:region", $"{home.Name} 1", TimeSpan.FromHours(1));
        }
        _shop.Settings["OTEL_EXPORTER_OTLP_ENDPOINT"] = telemetry ? _telemetry : null;
        _shop.Settings["OTEL_EXPORTER_OTLP_PROTOCOL"] = telemetry ? "http/protobuf" : null;
        await Task.WhenAll(_shop.Services.Select(service => service.StopAsync()));
        await _shop.StartAsync();
    }

    /// <summary>Stores products that never sell out. Copies one product directly in Redis, which is faster than requests.</summary>
    public async Task AddProductsAsync(int from, int count)
    {
        const string Original = "original";
        await _shop.Inventory[0].Http.PutProductAsync(Original, stock: 1_000_000, price: 9.90m, name: "Thing");
        var stored = (string)(await Database.StringGetAsync(KeyOf(Original)))!;
        foreach (var skus in Enumerable.Range(from, count).Select(Sku).Chunk(10_000))
        {
            await Task.WhenAll(
                skus.Select(sku => Database.StringSetAsync(KeyOf(sku), stored.Replace(Original, sku, StringComparison.Ordinal))));
        }
        if (from == 0 && _beside.Count > 0)
        {
            await Task.WhenAll(Enumerable.Range(0, count).Select(i => Database.HashSetAsync(
                FloorService.ProductKey(Sku(i)), [new("price", "9.90"), new("on_hand", 1_000_000)])));
        }
    }

    /// <summary>Places one order with an idempotency key, as a real client does. Checks that the response has status 201.</summary>
    public async Task OrderAsync(Uri url, params int[] products)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, url);
        request.Headers.Add("Idempotency-Key", Guid.NewGuid().ToString());
        request.Content = JsonContent.Create(new
        {
            userId = "alice",
            email = "alice@example.org",
            lines = products.Select(p => new { sku = Sku(p), quantity = 1 }),
        });
        using var answer = await Customers.SendAsync(request);
        if (answer.StatusCode != HttpStatusCode.Created)
        {
            throw new InvalidOperationException(
                $"An order was answered with {(int)answer.StatusCode}: {await answer.Content.ReadAsStringAsync()}");
        }
        if (url == Ours)
        {
            Interlocked.Increment(ref _unsettled);
        }
    }

    /// <summary>Waits until each order has its email, and every consumer group has handled all events.</summary>
    public async Task SettleAsync()
    {
        await _mails.TakeAsync(Interlocked.Exchange(ref _unsettled, 0), s_bound);
        await Poll.UntilAsync(_ => new ShopStreams(Partitions).UnsettledAsync(Database), s_bound, "all events are handled", default);
    }

    /// <summary>Returns the processor time of each service so far, in seconds.</summary>
    public IReadOnlyList<(string Name, double Seconds)> ServiceCosts() => [.. _shop.Services.Select(service =>
    {
        using var process = System.Diagnostics.Process.GetProcessById(service.ProcessId!.Value);
        return (service.Project, process.TotalProcessorTime.TotalSeconds);
    })];

    public async ValueTask DisposeAsync()
    {
        await _shop.DisposeAsync();
        foreach (var floor in _beside)
        {
            floor.Kill();
            floor.Dispose();
        }
        Customers.Dispose();
        await _connection.CloseAsync();
        await _redis.DisposeAsync();
        _mails.Dispose();
    }

    private string KeyOf(string sku) => $"product:{Partitions.Products.TagOf(sku)}:{sku}";

    private static string Sku(int product) => string.Create(CultureInfo.InvariantCulture, $"P-{product}");
}
