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
builder.AddRedisCoordination().AddShopContracts(partitions)
    .ConfigureRecord<Product>(record => record.Partitions = partitions.Products)
    .ConfigureRecord<StockChange>(record => record.Partitions = partitions.Products)
    .ConfigureRecord<ReservedItems>(record => record.Partitions = partitions.Products)
    .ConfigureRecord<UnpaidItems>(record => record.Partitions = partitions.Products)
    .ConfigureRecord<ProductSales>(record => record.Partitions = partitions.Products)
    .AddHandler<OrderPaid, Stock>("stock")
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
