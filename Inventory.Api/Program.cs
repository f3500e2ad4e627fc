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
builder.Services.AddSingleton<Stock>();
builder.Services.AddSingleton<AbandonedLineCounter>();
builder.Services.AddSingleton<ProductFeed>();

var partitions = ShopPartitions.Parse(builder.Configuration[ShopPartitions.Setting]);
builder.AddRedisCoordination().AddShopContracts(partitions)
    .ConfigureRecord<Product>(record => record.Partitions = partitions.Products)
    .ConfigureRecord<StockChange>(record => record.Partitions = partitions.Products)
    .ConfigureRecord<ReservedItems>(record => record.Partitions = partitions.Products)
    .ConfigureRecord<UnpaidItems>(record => record.Partitions = partitions.Products)
    .ConfigureRecord<ProductSales>(record => record.Partitions = partitions.Products)
    .ConfigureRecord<AbandonedLines>(record => record.Partitions = partitions.Products)
    .ConfigureEvent<ItemsSold>(e => (e.Partitions, e.PartitionKey, e.RetentionPeriod) = (partitions.Products, sold => sold.Sku, TimeSpan.FromDays(400)))
    .AddBatchHandler<OrderPaid, Settlement>("stock")
    .AddHandler<ReservationPaid, Settlement>("stock")
    .AddHandler<OrderEnded, Settlement>("stock")
    // Reminders are repeated, so they would take much memory if they were kept.
    .AddHandler<ReservationOverdue, Reminders>("reminders", group => group.DeleteHandled = true)
    .AddBatchHandler<ItemsSold, SalesProjection>(SalesProjection.Group);
builder.AddRedisRateLimits();

var app = builder.Build();
app.UseServiceDefaults();
app.UseRateLimiter();
app.MapApiReference();
app.MapProducts();
app.MapStock();
app.MapSales();
app.MapReservations();
app.RunService();
