using AspireRedis.Coordination;
using AspireRedis.Inventory;
using AspireRedis.Inventory.Products;
using AspireRedis.Inventory.Reservations;
using AspireRedis.Inventory.Sales;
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

app.MapDefaultEndpoints(Policies.Monitors);
app.MapApiReference();
app.MapProducts();
app.MapStock();
app.MapSales();
app.MapReservations();

app.RunService();
