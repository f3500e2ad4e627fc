using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;
using AspireRedis.Inventory.Reservations;
using AspireRedis.Inventory.Sales;
using AspireRedis.ServiceDefaults;

var builder = WebApplication.CreateBuilder(args);
builder.AddServiceDefaults();
builder.Services.AddOpenApi(ApiReference.Configure);
builder.Services.AddValidation();
builder.Services.AddLiveStreams();
builder.Services.AddOptions<ReservationOptions>()
    .BindConfiguration("Reservations")
    .ValidateDataAnnotations()
    .ValidateOnStart();
builder.Services.AddSingleton<Stock>();
builder.Services.AddSingleton<AbandonedLineCounter>();
builder.Services.AddSingleton<ProductFeed>();

var partitions = ShopPartitions.Parse(builder.Configuration[ShopPartitions.Setting]);
var redis = builder.AddRedisCoordination().AddShopContracts(partitions);
redis.Partition(partitions.Products)
    .Record<Product>(ProductExtensions.DeclareIndexes)
    .Record<StockChange>()
    .Record<ReservedItems>(Reminders.DeclareIndex)
    .Record<UnpaidItems>()
    .Record<AbandonedLines>()
    .Record<ProductSales>();
// The sales figures can be rebuilt from these events.
redis.ConfigureEvent<ItemsSold>(options => options.RetentionPeriod = TimeSpan.FromDays(400));
// Each overdue reservation produces an event every minute, so delete handled events soon to save memory.
redis.ConfigureEvent<ReservationOverdue>(options => options.RetentionPeriod = TimeSpan.FromMinutes(1));
redis.AddBatchHandler<OrderPaid, Settlement>("stock")
    .AddHandler<ReservationPaid, Settlement>("stock")
    .AddHandler<OrderEnded, Settlement>("stock")
    .AddBatchHandler<ItemsSold, SalesProjection>(SalesProjection.Group)
    .AddRecurringJob<Reminders>("reminders", "* * * * *");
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
