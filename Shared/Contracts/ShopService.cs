using AspireRedis.Coordination;

namespace AspireRedis.Contracts;

/// <summary>Describes a service of the shop. Each service in <see cref="All"/> gets a Redis user, also in the tests.</summary>
/// <param name="Project">The name of the project and of its folder.</param>
/// <param name="Rules">The permissions of the service's Redis user.</param>
public sealed record ShopService(string Project, RedisAccessRules Rules)
{
    /// <summary>Gets the service that owns the products and their stock.</summary>
    public static ShopService Inventory { get; } = new("Inventory.Api", new RedisAccessRules("inventory")
        .Records("product", "stock-change", "reserved-items", "used-quota")
        .Histories("monthly-sales")
        .Projects("product-sales", "monthly-sales")
        .ListsKeys()
        .Locks("inventory_lock:")
        .Handles("stock", "events:order-paid", "events:order-ended")
        .Jobs("reminders", "delete-old-sales")
        .Publishes("events:reservation-overdue", "events:items-sold")
        .Channels("product-changed")
        // POST /sales/rebuild moves the sales figures of stored format 1, and deletes the group that has counted them.
        .Records("product-sales")
        .Handles("sales", "events:items-sold"));

    /// <summary>Gets the service that owns the orders and serves the pages for customers and operators.</summary>
    public static ShopService Orders { get; } = new("Orders.Api", new RedisAccessRules("orders")
        .Records("order", "recipient", "simulated-payment")
        .Jobs("delete-old-orders")
        .InspectsLocks("inventory_lock:")
        .OperatorPage()
        .Handles("payments", "events:order-placed", "events:payments")
        .Handles("timeouts", "events:reservation-overdue", "events:payments")
        .Publishes("events:order-paid", "events:order-ended", "email_stream")
        // Only the page for operators needs these streams.
        .Observes("events:items-sold", "monthly-sales:changes")
        .Channels("order-changed")
        .RateLimits("orders")
        .IdempotencyKeys("orders"));

    /// <summary>Gets the service that sends the emails.</summary>
    public static ShopService Notifications { get; } = new("Notifications.Worker", new RedisAccessRules("notifications")
        .Records("recipient", "notified-mailbox")
        .Handles("mailers", "email_stream")
        .Channels("order-changed"));

    /// <summary>Gets all services. A new service must be listed both here and in AppHost.cs.</summary>
    public static IReadOnlyList<ShopService> All { get; } =
    [
        Inventory,
        Orders,
        Notifications,
    ];

    /// <summary>Gets the name in the AppHost and in service discovery, such as <c>orders-api</c>.</summary>
    public string Name => Project.Replace('.', '-').ToLowerInvariant();

    /// <summary>Gets the name of the Redis user, such as <c>orders</c>.</summary>
    public string User => Rules.User;
}
