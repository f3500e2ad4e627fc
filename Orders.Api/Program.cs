using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Orders;
using AspireRedis.Orders.Payments;
using AspireRedis.Orders.Placing;
using AspireRedis.Orders.Viewing;
using AspireRedis.ServiceDefaults;
using OpenTelemetry.Trace;

var builder = WebApplication.CreateBuilder(args);
builder.AddServiceDefaults();
builder.Services.AddOpenApi(ApiReference.Configure);
builder.Services.AddValidation();
builder.Services.AddHttpForwarder();
builder.Services.AddLiveStreams();
builder.Services.AddOptions<OrderOptions>()
    .BindConfiguration("Orders")
    .ValidateDataAnnotations()
    .ValidateOnStart();
builder.Services.AddServiceClient(InventoryClient.Service);
builder.Services.AddServiceClient(InventoryClient.Service, ShopPage.Client);
builder.Services.AddSingleton<InventoryClient>();
builder.Services.AddSingleton<OrderStore>();
builder.Services.AddSingleton<OrderLimiter>();
builder.Services.AddSingleton<OrderFeed>();
builder.Services.AddSingleton<SystemView>();
builder.Services.AddSingleton<FlashSale>();
builder.Services.ConfigureOpenTelemetryTracerProvider(tracing => tracing.AddSource(Tracing.Source.Name));
builder.Services.AddHealthChecks()
    .AddCheck<InventoryClient>(InventoryClient.Service)
    .AddCheck<OrderLimiter>("order-queue");
builder.Services.AddSingleton<IPaymentGateway, SimulatedPaymentGateway>();

var partitions = ShopPartitions.Parse(builder.Configuration[ShopPartitions.Setting]);
var redis = builder.AddRedisCoordination().AddShopContracts(partitions);
redis.Partition(partitions.Orders)
    .Record<Order>(OrderStore.DeclareIndexes)
    .Record<SimulatedPayment>()
    .Event<PaymentResult>(result => result.OrderId, UsePaymentsStream)
    .Event<PaymentOverdue>(overdue => overdue.OrderId, UsePaymentsStream)
    .Event<RefundRequested>(refund => refund.OrderId, UsePaymentsStream);
redis
    .AddHandler<OrderPlaced, PaymentHandler>("payments", group =>
    {
        // If the payment gateway is unavailable, this group retries for more than two days.
        group.MaxDeliveries = 10_000;
        group.MaxRetryDelay = TimeSpan.FromSeconds(30);
        group.SkippedEvents.Add("payment-overdue");
    })
    .AddHandler<PaymentResult, PaymentHandler>("payments")
    .AddHandler<RefundRequested, PaymentHandler>("payments")
    .AddHandler<ReservationOverdue, TimeoutHandler>(
        "timeouts",
        group => group.CommitIn<ReservationOverdue>(partitions.Orders, overdue => overdue.OrderId))
    .AddHandler<PaymentOverdue, TimeoutHandler>(
        "timeouts",
        group => group.SkippedEvents.UnionWith(["payment-result", "refund-requested"]))
    .AddRecurringJob<DeleteOldOrders>("delete-old-orders", "* * * * *", job => job.FreesMemory = true);
builder.Services.AddHostedService<MailGroupCreator>();
builder.AddRedisRateLimits();

var app = builder.Build();
app.UseServiceDefaults();
app.UseRateLimiter();
app.UseMiddleware<OrderLimiter>();
app.UseShopPage();
app.MapApiReference();
app.MapOrderPlacement(partitions);
app.MapOrders();
var isOpen = app.Environment.IsDevelopment() && SystemView.IsPublic(app);
var sale = FlashSale.Map(app);
// This service's Redis user may use all streams, so one page covers the whole shop.
var operations = app.MapOperatorPage("/operations", page =>
{
    if (!isOpen)
    {
        page.ViewPolicy = Policies.Viewers;
        page.ActionPolicy = Policies.Operators;
    }
    page.AsksForToken = true;
    page.Records.UnionWith(["order", "recipient"]);
    page.HiddenFields.UnionWith(["userId", "email"]);
});
if (isOpen)
{
    sale.AllowAnonymous();
    operations.AllowAnonymous();
}
SystemView.Map(app);
app.RunService();

static void UsePaymentsStream<T>(EventOptions<T> options)
    where T : class
{
    options.Stream = "events:payments";
}
