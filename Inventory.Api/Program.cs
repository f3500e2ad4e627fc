using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;
using AspireRedis.Inventory.Reservations;
using AspireRedis.Inventory.Sales;
using AspireRedis.ServiceDefaults;

var builder = WebApplication.CreateBuilder(args);
builder.AddServiceDefaults();
builder.Services.AddOpenApi(ApiReference.Configure).AddValidation().AddLiveStreams();
builder.Services.AddOptions<ReservationOptions>().BindConfiguration("Reservations").ValidateDataAnnotations().ValidateOnStart();
builder.Services.AddSingleton<Stock>().AddSingleton<ProductFeed>();

var partitions = ShopPartitions.Parse(builder.Configuration[ShopPartitions.Setting]);
var redis = builder.AddRedisCoordination().AddShopContracts(partitions);
redis.Partition(partitions.Products)
    .Record<Product>(record => record.OrderedIndex(ProductExtensions.BySku))
    .Record<StockChange>()
    .Record<ReservedItems>()
    .Record<UnpaidItems>()
    .Record<ProductSales>();
redis.AddHandler<OrderPaid, Stock>("stock")
    .AddHandler<OrderEnded, Stock>("stock")
    .AddHandler<OrderPaid, SalesProjection>(SalesProjection.Group)
    .AddChannelHandler<ProductChanged, ProductFeed>();
builder.AddRedisRateLimits();

var app = builder.Build();
app.UseServiceDefaults();
app.UseRateLimiter();
app.MapApiReference();
app.MapProducts();
app.MapReservations();
app.RunService();
