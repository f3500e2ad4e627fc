using AspireRedis.Coordination;
using AspireRedis.Orders;
using AspireRedis.Orders.Demo;
using AspireRedis.Orders.Managing;
using AspireRedis.Orders.Placing;
using AspireRedis.ServiceDefaults;
using AspireRedis.WebDefaults;

var builder = WebApplication.CreateBuilder(args);

builder.AddServiceDefaults();
builder.AddWebDefaults();
builder.AddApplicationServices();
builder.AddRecordsAndHandlers();
builder.AddDemo();
builder.AddRedisRateLimits((http, address) => http.RequestServices.GetRequiredService<Pseudonyms>().Of(address));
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
app.MapOperatorPageAndDemo();

app.RunService();
