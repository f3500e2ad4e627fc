using AspireRedis.Client;
using AspireRedis.Client.RateLimiting;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Orders;
using AspireRedis.Orders.Placing;
using AspireRedis.Orders.Settling;
using AspireRedis.Orders.Viewing;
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
builder.Services.AddHttpForwarder();

builder.Services.AddOptions<OrderOptions>().BindConfiguration("Orders").ValidateDataAnnotations().ValidateOnStart();
builder.Services.RequireDurability(provider => provider.GetRequiredService<IOptions<OrderOptions>>().Value.Durability);
builder.Services.AddSingleton<OrderKeys>();
builder.Services.AddSingleton<OrderStore>();
builder.Services.AddServiceClient(InventoryClient.Service);
builder.Services.AddSingleton<InventoryClient>();
builder.Services.AddSingleton<IdempotencyKeys>();
builder.Services.AddSingleton<OrderPlacement>();
builder.Services.AddSingleton<IWarmUp, OrderWarmUp>();
builder.Services.AddSingleton<SystemView>();

builder.Services.AddSingleton<IPaymentGateway, SimulatedPaymentGateway>();
builder.Services.AddConsumerGroup<OrderPlaced, PaymentHandler>(partitions.OrderPlaced, PaymentHandler.Group, ConfigurePayments);
builder.Services.AddConsumerGroup<PaymentResult, PaymentHandler>(partitions.PaymentResult, PaymentHandler.Group, (options, provider) =>
{
    ConfigurePayments(options, provider);
    // If a last-moment payment and its timeout were in the same batch, the timeout could overtake the payment.
    options.BatchDelay = TimeSpan.Zero;
});
builder.Services.AddStreamRetention(partitions.OrderPlaced, ConfigureRetention);
builder.Services.AddStreamRetention(partitions.PaymentResult, ConfigureRetention);
builder.Services.AddHostedService<OrderMaintenance>();
// This service reports the lag of all streams, even while their consumers are not running.
builder.Services.AddStreamMonitor(partitions.OrderPlaced);
builder.Services.AddStreamMonitor(partitions.PaymentResult);
builder.Services.AddStreamMonitor(partitions.Email);

var app = builder.Build();
app.UseServiceDefaults();
app.UseRateLimiter();
app.UseShopPage();
app.MapApiReference();
OrderPlacement.Map(app);
app.MapOrders();
app.MapDeadLetters().RequireAuthorization(Policies.Operators);
SystemView.Map(app);
app.RunService();

static void ConfigurePayments(ConsumerGroupOptions options, IServiceProvider provider)
{
    // The customer must not be charged for an order that a failover can still lose.
    options.Durability = provider.GetRequiredService<IOptions<OrderOptions>>().Value.Durability;
    // If the payment gateway is unavailable, the group retries for more than two days.
    options.MaxDeliveries = 10_000;
    options.MaxRetryDelay = TimeSpan.FromSeconds(30);
    options.BindConsumer(provider);
}

static void ConfigureRetention(StreamRetentionOptions options, IServiceProvider provider)
{
    options.BindRetention(provider);
    // Keeps the dead letter of an open payment or refund, because an operator still has to handle it.
    options.MayDeleteDeadLetter = async (letter, cancellationToken) => letter.Group != PaymentHandler.Group
        || !letter.Fields.TryGetValue("order_id", out var orderId) || !OrderId.IsValid(orderId)
        || await provider.GetRequiredService<OrderStore>().FindAsync(orderId, cancellationToken)
            is not { Status: OrderStatus.Placed or OrderStatus.AwaitingPayment or OrderStatus.Cancelled };
}
