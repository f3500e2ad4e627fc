// The shop without Redis. Usage: SqlShop ROLE --urls URL
// The roles with the suffix -redis do the same work with our library. They are here so that both sides
// share their host and their data.
// Settings: ConnectionStrings:shop, ConnectionStrings:rabbitmq, ServiceKey, InventoryUrl, OrdersUrl, PickupFolder.
using Microsoft.EntityFrameworkCore;
using Npgsql;
using SqlShop;
using SqlShop.Twin;
using Wolverine;
using Wolverine.EntityFrameworkCore;
using Wolverine.ErrorHandling;
using Wolverine.Postgresql;

var role = args[0];
(Action<WolverineOptions, IConfiguration> Configure, Action<WebApplication> Map) service = role switch
{
    "inventory" => (Inventory.Configure, Inventory.Map),
    "orders" => (Orders.Configure, Orders.Map),
    "notifications" => (Notifications.Configure, _ => { }),
    "inventory-redis" => ((_, _) => { }, TwinInventory.Map),
    "orders-redis" => ((_, _) => { }, TwinOrders.Map),
    "notifications-redis" => ((_, _) => { }, _ => { }),
    "chain" => (Chain.Configure, Chain.Map),
    "drain" => (Drain.Configure, Drain.Map),
    "outbox-local" => (Outbox.ConfigureLocalQueue, Outbox.MapWolverine),
    "outbox-postgres" => (Outbox.ConfigurePostgresQueue, Outbox.MapWolverine),
    "outbox-rabbitmq" => (Outbox.ConfigureRabbitMq, Outbox.MapWolverine),
    "outbox-redis" => ((_, _) => { }, Outbox.MapRedis),
    "sagas" => (Sagas.ConfigureWolverine, Sagas.MapWolverine),
    "sagas-redis" => ((_, _) => { }, Sagas.MapRedis),
    _ => throw new ArgumentException($"Unknown role '{role}'."),
};

var builder = WebApplication.CreateBuilder(args[1..]);
builder.Logging.SetMinimumLevel(LogLevel.Warning);
builder.Services.AddValidation().AddProblemDetails().AddHealthChecks();
var database = "Maximum Pool Size=24;Max Auto Prepare=100;Auto Prepare Min Usages=2;No Reset On Close=true;Enlist=false;"
    + builder.Configuration.GetConnectionString("shop");
var dataSource = NpgsqlDataSource.Create(database);
builder.Services.AddSingleton(dataSource).AddDbContextPool<ShopDb>(
    db => db.UseNpgsql(dataSource).UseQueryTrackingBehavior(QueryTrackingBehavior.NoTracking).EnableThreadSafetyChecks(false));
if (role == "outbox-redis")
{
    Outbox.ConfigureRedis(builder.Services, dataSource);
}
else if (role == "sagas-redis")
{
    Sagas.ConfigureRedis(builder.Services);
}
else if (role.EndsWith("-redis", StringComparison.Ordinal))
{
    TwinShop.Configure(role, builder.Services, builder.Configuration);
}
else
{
    builder.UseWolverine(ConfigureWolverine);
}

var app = builder.Build();
app.UseExceptionHandler();
app.MapHealthChecks("/health");
service.Map(app);
app.Run();

void ConfigureWolverine(WolverineOptions options)
{
    options.ServiceName = role;
    options.Discovery.DisableConventionalDiscovery();
    options.UsePostgresqlPersistenceAndTransport(database, Plumbing.SchemaOf(role), transportSchema: "queues").AutoProvision();
    options.UseEntityFrameworkCoreTransactions();
    options.CodeGeneration.AlwaysUseServiceLocationFor<ShopDb>();
    options.Policies.UseDurableLocalQueues();
    options.Policies.UseDurableOutboxOnAllSendingEndpoints();
    options.OnAnyException().RetryWithCooldown([.. Enumerable.Range(1, 20).Select(i => TimeSpan.FromSeconds(i))]);
    options.Durability.DurabilityMetricsEnabled = false;
    service.Configure(options, builder.Configuration);
}
