using AspireRedis.Coordination;

namespace SqlShop.Twin;

/// <summary>The same three services on our library. They store the same data, with the same indexes, batches and checks.</summary>
internal static class TwinShop
{
    private static readonly RecordIndex<OrderRow, string, DateTimeOffset> s_ofCustomer =
        new("of-customer", row => row.Order.UserId, orderBy: row => row.PlacedAt);

    /// <summary>Gets the options of the handlers. As in SQL, they recognize a duplicate by the state of its order or reservation.</summary>
    public static RedisTransactionOptions Repeatable { get; } = new() { IsRepeatable = true };

    public static OrderedIndex<Reservation, DateTimeOffset> Held { get; } =
        new("held", items => items.State == "held" ? items.Deadline : null);

    public static void Configure(string role, IServiceCollection services, IConfiguration settings)
    {
        var redis = services.AddRedisCoordinationCore()
            .Configure(options => options.ApplicationName = role)
            .Configure(options => options.Durability = Durability.Replica)
            .Record<Reservation>(record => record.Index(Held))
            .Record<OrderRow>(record => record.Index(s_ofCustomer));
        switch (role)
        {
            case "inventory-redis":
                services.AddServiceClient(settings, "OrdersUrl");
                services.AddHostedService<TwinReaper>();
                redis.AddBatchHandler<OrderPlaced, TwinSales>("sales", InBatches).AddHandler<OrderRejected, TwinSales>("sales");
                break;
            case "orders-redis":
                Orders.AddHttpServices(services, settings);
                redis.AddBatchHandler<OrderPlaced, TwinPayments>("payments", InBatches);
                break;
            default:
                services.AddSingleton(new PickupFolder(settings["PickupFolder"]!));
                redis.AddHandler<EmailsRequested, TwinMailer>("mailers", group => group.BatchDelay = Plumbing.BatchDelay);
                break;
        }
    }

    private static void InBatches(ConsumerGroupOptions group)
    {
        group.BatchDelay = Plumbing.BatchDelay;
        group.MaxConcurrency = 1;
    }
}
