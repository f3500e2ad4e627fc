using AspireRedis.AppHost;

var builder = DistributedApplication.CreateBuilder(LocalRun.ParseOptions(args));
builder.PrintStartErrors();

// A primary, two replicas and three Sentinels, unless appsettings.json selects another topology.
// WithShopSettings adds a Redis user for each service and, if the settings ask for them, TLS, volumes and a standby region.
var redis = builder.ReadTopology() switch
{
    ShopTopology.Sentinel => builder.AddRedisSentinel("redis").WithReplicas(2).WithSentinels(3).WithShopSettings(),
    ShopTopology.Cluster => builder.AddRedisCluster("redis").WithShopSettings(),
    ShopTopology.Single => builder.AddRedis("redis").WithShopSettings(),
    _ => builder.AddConnectionString("redis").ExcludeFromManifest(),
};
var keys = builder.AddShopKeys();

var inventory = builder.AddDotnetProject("inventory-api", "../Inventory.Api/Inventory.Api.csproj")
    .WithRedis(redis, user: "inventory")
    .WithApi(keys);

builder.AddDotnetProject("orders-api", "../Orders.Api/Orders.Api.csproj")
    .WithRedis(redis, user: "orders")
    .WithReference(inventory)
    .WaitFor(inventory)
    .WithApi(keys)
    .WithShopPage()
    .WithOperatorPage();

builder.AddDotnetProject("notifications-worker", "../Notifications.Worker/Notifications.Worker.csproj")
    .WithRedis(redis, user: "notifications");

builder.AddStandbyServicesIfEnabled(redis, keys);
builder.AddPseudonymSecrets();
builder.AddProjectDefaults(keys);
builder.AddDemoCommands(keys);
builder.AddSampleProducts(keys);
builder.AddLocalRun(redis, keys);

builder.Build().Run();
