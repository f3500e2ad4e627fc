using AspireRedis.Coordination;
using AspireRedis.Orders;
using AspireRedis.Orders.Placing;
using AspireRedis.Orders.Viewing;
using AspireRedis.ServiceDefaults;
using AspireRedis.WebDefaults;

var builder = WebApplication.CreateBuilder(args);

builder.AddServiceDefaults();
builder.AddWebDefaults();
builder.AddApplicationServices();
builder.AddRecordsAndHandlers();
builder.AddRedisRateLimits();
builder.Services.AddOpenApi(ApiReference.Configure);
builder.Services.AddValidation();

var app = builder.Build();

app.UseWebDefaults();
app.UseRateLimiter();
app.UseOrderLimiter();
app.UseShopPage();

app.MapDefaultEndpoints(Policies.Monitors);
app.MapApiReference();
app.MapPlaceOrder();
app.MapOrders();
app.MapOperations();

app.RunService();
