using AspireRedis.Client;
using AspireRedis.Client.RateLimiting;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory;
using AspireRedis.Inventory.Products;
using AspireRedis.Inventory.Reservations;
using AspireRedis.Inventory.Sales;
using AspireRedis.Regions;
using AspireRedis.ServiceDefaults;
using Microsoft.Extensions.Options;

var builder = WebApplication.CreateBuilder(args);
builder.AddServiceDefaults();
builder.AddRedisRegion();
builder.AddRedisCoordination();
builder.AddRedisRateLimits();
var partitions = builder.AddShopPartitions();
builder.Services.AddOpenApi(ApiReference.Configure);
builder.Services.AddValidation();
builder.Services.AddLiveStreams();

builder.Services.AddOptions<ReservationOptions>().BindConfiguration("Reservations").ValidateDataAnnotations().ValidateOnStart();
builder.Services.RequireDurability(provider => provider.GetRequiredService<IOptions<ReservationOptions>>().Value.Durability);
builder.Services.AddSingleton<ProductKeys>();
builder.Services.AddSingleton<StockLeases>();
builder.Services.AddSingleton<ProductStore>();
builder.Services.AddSingleton<ProductFeed>();
builder.Services.AddSingleton<ReservationStore>();
builder.Services.AddSingleton<ReservationService>();
builder.Services.AddSingleton<IWarmUp, ReservationWarmUp>();
builder.Services.AddHostedService<ReservationReaper>();
builder.Services.AddServiceClient(OrdersClient.Service);
builder.Services.AddSingleton<IOrders, OrdersClient>();
builder.Services.AddConsumerGroup<OrderPlaced, SalesProjection>(partitions.OrderPlaced, "sales", (options, provider) =>
{
    options.Durability = provider.GetRequiredService<IOptions<ReservationOptions>>().Value.Durability;
    options.BindConsumer(provider);
});

var app = builder.Build();
app.UseServiceDefaults();
app.UseRateLimiter();
app.MapApiReference();
app.MapProducts();
app.MapReservations();
app.MapDeadLetters().RequireAuthorization(Policies.Operators);
app.RunService();
