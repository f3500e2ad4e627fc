using System.Globalization;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Inventory;
using AspireRedis.LocalServers;
using AspireRedis.Orders;
using AspireRedis.Topology;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>Runs Inventory.Api and Orders.Api in this process, with their own Redis server, until the process exits.</summary>
internal sealed class ShopHost
{
    private readonly List<object> _hosts = [];

    public int OrdersPort { get; } = PortAllocator.Next();

    public int InventoryPort { get; } = PortAllocator.Next();

    public static async Task<ShopHost> StartAsync()
    {
        var redis = await LocalRedis.StartAsync(RedisTopology.Create(new RedisTopologyOptions { Replicas = 0, Sentinels = 0 }),
            Directory.CreateTempSubdirectory("aspire-redis-").FullName, deleteDirectory: true);
        var shop = new ShopHost();
        shop._hosts.Add(redis);
        shop.Start<InventoryApi>(shop.InventoryPort, redis.Topology.ConnectionString);
        shop.Start<OrdersApi>(shop.OrdersPort, redis.Topology.ConnectionString);
        using var http = new HttpClient();
        foreach (var port in new[] { shop.InventoryPort, shop.OrdersPort })
        {
            await Eventually.TrueAsync(async () =>
            {
                using var health = await http.GetAsync($"{Url(port)}/health");
                return health.IsSuccessStatusCode;
            }, "the services respond", TimeSpan.FromMinutes(2));
        }
        return shop;
    }

    private static string Url(int port) => string.Create(CultureInfo.InvariantCulture, $"http://127.0.0.1:{port}");

    private void Start<TMarker>(int port, string redis)
        where TMarker : class
    {
        var host = new WebApplicationFactory<TMarker>().WithWebHostBuilder(builder =>
        {
            builder.UseSetting("ConnectionStrings:redis", redis);
            builder.UseSetting("services:inventory-api:http:0", Url(InventoryPort));
            builder.UseSetting("Authentication:OperatorKey", ShopKeys.Operator);
            builder.UseSetting("Authentication:ServiceKey", ShopKeys.Service);
            builder.UseUrls(Url(port));
            builder.ConfigureLogging(logging => logging.ClearProviders());
        });
        _hosts.Add(host);
        host.UseKestrel();
        host.StartServer();
    }
}
