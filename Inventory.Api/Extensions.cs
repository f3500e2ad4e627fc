using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Inventory.Products;
using AspireRedis.Inventory.Reservations;
using AspireRedis.Inventory.Sales;
using AspireRedis.WebDefaults;

namespace AspireRedis.Inventory;

internal static class Extensions
{
    public static void AddApplicationServices(this IHostApplicationBuilder builder)
    {
        builder.Services.AddLiveStreams();
        builder.Services.AddOptions<ReservationOptions>()
            .BindSettings("Reservations")
            .ValidateDataAnnotations()
            .ValidateOnStart();
        builder.Services.AddSingleton<Stock>();
        builder.Services.AddSingleton<CrossPartitionStock>();
        builder.Services.AddSingleton<Quotas>();
        builder.Services.AddSingleton<ProductFeed>();
    }

    /// <summary>Declares what this service stores in Redis, and which events it handles.</summary>
    public static void AddRecordsAndHandlers(this IHostApplicationBuilder builder)
    {
        var partitions = ShopPartitions.Parse(builder.Configuration[ShopPartitions.Setting]);
        var redis = builder.AddRedisCoordination().AddShopContracts(partitions);
        redis.Partition(partitions.Products)
            .Record<Product>(ProductExtensions.DeclareIndexes)
            .Record<StockChange>()
            .Record<ReservedItems>(Reminders.DeclareIndex)
            .Record<UsedQuota>()
            .Record<EarlierSales>(EarlierSales.Declare)
            .Record<MonthlySales>(MonthlySales.Declare)
            .Record<ProductSales>(ProductSales.Declare);

        redis.AddLiveView<ProductChanged, Dictionary<string, ProductView>>(
            _ => ProductFeed.Key,
            (services, _, token) => ProductFeed.ReadAsync(services.GetRequiredService<IRedisStore>(), token));

        // Each overdue reservation produces an event every minute, so delete handled events soon to save memory.
        redis.ConfigureEvent<ReservationOverdue>(options => options.RetentionPeriod = TimeSpan.FromMinutes(1));

        redis.AddBatchHandler<OrderPaid, Settlement>("stock")
            .AddHandler<ReservationPaid, Settlement>("stock")
            .AddHandler<OrderEnded, Settlement>("stock");

        redis.AddRecurringJob<DeleteOldSales>(DeleteOldSales.Job, "0 3 * * *", job => job.FreesMemory = true);
        redis.AddRecurringJob<Reminders>(Reminders.Job, "* * * * *", job =>
        {
            job.FreesMemory = true;
            // While a shard is down, each retry repeats the reminders of all other shards.
            job.RetryDelay = TimeSpan.FromSeconds(30);
        });
        if (partitions.Products.Count > 1)
        {
            builder.Services.AddHostedService<RemindersFallback>();
        }
    }
}
