using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Orders.Demo;
using AspireRedis.Orders.Managing;
using AspireRedis.Orders.Payments;
using AspireRedis.Orders.Placing;
using AspireRedis.ServiceDefaults;
using AspireRedis.WebDefaults;
using OpenTelemetry.Trace;

namespace AspireRedis.Orders;

internal static class Extensions
{
    public static void AddApplicationServices(this IHostApplicationBuilder builder)
    {
        builder.Services.AddLiveStreams();
        builder.Services.AddPseudonyms();
        builder.Services.AddOptions<OrderOptions>()
            .BindSettings("Orders")
            .ValidateDataAnnotations()
            .ValidateOnStart();
        builder.Services.AddServiceClient(InventoryClient.Service).AddServiceKey();

        builder.Services.AddSingleton<InventoryClient>();
        builder.Services.AddSingleton<OrderStore>();
        builder.Services.AddSingleton<OrderPlacement>();
        builder.Services.AddSingleton<OrderFeed>();
        builder.Services.AddSingleton<IPaymentGateway, SimulatedPaymentGateway>();

        builder.Services.ConfigureOpenTelemetryTracerProvider(tracing => tracing.AddSource(Tracing.Source.Name));
        builder.Services.AddHealthChecks().AddCheck<InventoryClient>(InventoryClient.Service);
        builder.Services.AddOrderLimiter();
    }

    /// <summary>Adds the shop's page, its flash sale and its view of the system. Placing an order needs none of them.</summary>
    public static void AddDemo(this IHostApplicationBuilder builder)
    {
        builder.Services.AddHttpForwarder();
        builder.Services.AddServiceClient(InventoryClient.Service, ShopPage.Client).AddServiceKey();
        builder.Services.AddSingleton<DemoInventoryClient>();
        builder.Services.AddSingleton<SystemView>();
        builder.Services.AddSingleton<FlashSale>();
    }

    /// <summary>Declares what this service stores in Redis, and which events it handles.</summary>
    public static void AddRecordsAndHandlers(this IHostApplicationBuilder builder)
    {
        var partitions = ShopPartitions.Parse(builder.Configuration[ShopPartitions.Setting]);
        var redis = builder.AddRedisCoordination().AddShopContracts(partitions);
        redis.Partition(partitions.Orders)
            .Record<Order>(OrderStore.DeclareIndexes)
            .Record<SimulatedPayment>()
            .Event<PaymentResult>(result => result.OrderId, UsePaymentsStream)
            .Event<PaymentOverdue>(overdue => overdue.OrderId, UsePaymentsStream)
            .Event<RefundRequested>(refund => refund.OrderId, UsePaymentsStream);

        redis.Partition(partitions.Products).Event<SalesChange>(change => change.Id, options => options.Stream = SalesChange.Stream);

        // This event is rare. With this option, its stream is set up at the start, and not during the outage of a shard.
        redis.ConfigureEvent<OrderEnded>(options => options.RetentionPeriod = TimeSpan.FromHours(1));

        // The group keeps requests for emails until Notifications.Worker first starts. Otherwise, they would expire after an hour.
        redis.ConfigureEvent<EmailRequested>(options => options.RequiredGroups.Add("mailers"));

        // Both groups read the stream events:payments, and each skips the other's events.
        AddPaymentsGroup(redis);
        AddTimeoutsGroup(redis, partitions);
        redis.AddRecurringJob<DeleteOldOrders>("delete-old-orders", "* * * * *", job => job.FreesMemory = true);
        redis.AddLiveView<OrderChanged, List<OrderUpdate>>(
            changed => changed.OrderId,
            (services, orderId, token) => services.GetRequiredService<OrderFeed>().ReadAsync(orderId, token));
    }

    private static void AddPaymentsGroup(RedisCoordinationBuilder redis)
    {
        redis.AddHandler<OrderPlaced, PaymentHandler>("payments", ConfigureGroup);
        redis.AddHandler<PaymentResult, PaymentHandler>("payments");
        redis.AddHandler<RefundRequested, PaymentHandler>("payments");

        static void ConfigureGroup(ConsumerGroupOptions group)
        {
            // If the payment gateway is unavailable, this group retries for more than two days.
            group.MaxDeliveries = 10_000;
            group.MaxRetryDelay = TimeSpan.FromSeconds(30);
            group.Skip<PaymentOverdue>();
        }
    }

    private static void AddTimeoutsGroup(RedisCoordinationBuilder redis, ShopPartitions partitions)
    {
        redis.AddHandler<ReservationOverdue, TimeoutHandler>("timeouts", ConfigureGroup);
        redis.AddHandler<PaymentOverdue, TimeoutHandler>("timeouts");

        void ConfigureGroup(ConsumerGroupOptions group)
        {
            // The event comes from the partition of a product, but its handler changes an order.
            group.CommitIn<ReservationOverdue>(partitions.Orders, overdue => overdue.OrderId);
            group.Skip<PaymentResult>();
            group.Skip<RefundRequested>();
        }
    }

    private static void UsePaymentsStream(EventOptions options) => options.Stream = "events:payments";
}
