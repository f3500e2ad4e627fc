using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Orders;
using AspireRedis.Orders.Payments;
using AspireRedis.Orders.Placing;
using AspireRedis.Orders.Viewing;
using AspireRedis.ServiceDefaults;

var builder = WebApplication.CreateBuilder(args);
builder.AddServiceDefaults();
builder.Services.AddOpenApi(ApiReference.Configure).AddValidation().AddHttpForwarder().AddLiveStreams();
builder.Services.AddOptions<OrderOptions>().BindConfiguration("Orders").ValidateDataAnnotations().ValidateOnStart();
builder.Services.AddServiceClient(InventoryClient.Service);
builder.Services.AddSingleton<InventoryClient>().AddSingleton<OrderStore>().AddSingleton<OrderFeed>().AddSingleton<SystemView>();
builder.Services.AddHealthChecks().AddCheck<InventoryClient>(InventoryClient.Service);
builder.Services.AddSingleton<IPaymentGateway, SimulatedPaymentGateway>();

var partitions = ShopPartitions.Parse(builder.Configuration[ShopPartitions.Setting]);
var redis = builder.AddRedisCoordination().AddShopContracts(partitions);
redis.Partition(partitions.Orders)
    .Record<Order>(OrderStore.DeclareIndexes)
    .Record<SimulatedPayment>()
    .Event<PaymentResult>(result => result.OrderId, options => options.Stream = "events:payments")
    .Event<PaymentOverdue>(overdue => overdue.OrderId, options => options.Stream = "events:payments")
    .Event<RefundRequested>(refund => refund.OrderId, options => options.Stream = "events:payments");
redis.PartitionIdempotencyKeys(partitions.Orders)
    // The sales figures can be rebuilt from these events.
    .ConfigureEvent<OrderPaid>(e => e.RetentionPeriod = TimeSpan.FromDays(400))
    // If the payment gateway is unavailable, this group retries for more than two days.
    .AddHandler<OrderPlaced, PaymentHandler>("payments", group => (group.MaxDeliveries, group.MaxRetryDelay) = (10_000, TimeSpan.FromSeconds(30)))
    .AddHandler<PaymentOverdue, PaymentHandler>("payments")
    .AddHandler<RefundRequested, PaymentHandler>("payments")
    .AddHandler<PaymentResult, OrderStore>("payments")
    .AddHandler<ReservationOverdue, OrderStore>("reservations")
    .AddChannelHandler<OrderChanged, OrderFeed>()
    .AddRecurringJob<OrderStore>("delete-old-orders", "* * * * *", job => job.FreesMemory = true);
builder.AddRedisRateLimits();

var app = builder.Build();
app.UseServiceDefaults();
app.UseRateLimiter();
app.UseShopPage();
app.MapApiReference();
app.MapOrderPlacement();
app.MapOrders();
// This service's Redis user may use all streams, so one page covers the whole shop.
app.MapOperatorPage("/operations", page =>
{
    var isOpen = app.Environment.IsDevelopment() && SystemView.IsPublic(app);
    page.ViewPolicy = isOpen ? null : Policies.Viewers;
    page.ActionPolicy = isOpen ? null : Policies.Operators;
    page.AsksForToken = true;
    page.TraceUrl = app.Configuration.GetValue<Uri>("Operations:TraceUrl");
    page.Records.UnionWith(["order", "recipient"]);
    page.HiddenFields.UnionWith(["userId", "email"]);
});
SystemView.Map(app);
app.RunService();
