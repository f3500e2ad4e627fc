using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from README.md and docs/tutorial/get-started.md that is not in a sample.</summary>
internal static class GetStartedSnippets
{
    public static async Task<bool> SellAsync(IRedisStore store, string orderId, string sku)
    {
        #region sell
        var isSold = await store.TransactAsync(async tx =>
        {
            var stock = await tx.GetAsync<Stock>(sku);
            if (stock is not { Available: > 0 })
            {
                return false;
            }

            tx.Set(sku, stock with { Available = stock.Available - 1 });
            tx.Publish(new OrderPlaced(orderId, sku));
            tx.Schedule(new PaymentOverdue(orderId), TimeSpan.FromMinutes(15), key: orderId);
            return true;
        });
        #endregion
        return isSold;
    }

    public static async Task LockAsync(ISupplier supplier, IDatabase database)
    {
        #region lock
        // Create these two once per instance.
        await using var redis = await RedisDeployment.ConnectAsync("localhost:6379");
        await using var locks = new RedisLeaseProvider(redis);

        // Throws if the lock is not free within 10 seconds.
        await using var import = await locks.AcquireAsync("lock:price-import");
        var prices = await supplier.GetPricesAsync(import.LostToken);
        await database.SavePricesAsync(prices, import.FencingToken, import.LostToken);
        #endregion
    }

    public static async Task ExistingConnectionAsync(IHostApplicationBuilder builder, string connectionString)
    {
        #region existing-connection
        var options = ConfigurationOptions.Parse(connectionString);
        options.AllowAdmin = true;   // Permits INFO, from which the library reads the state of the servers.
        IConnectionMultiplexer connection = await ConnectionMultiplexer.ConnectAsync(options);

        builder.Services.AddSingleton(new RedisDeployment(() => connection, () => options));
        builder.AddRedisCoordination();
        #endregion
    }

    public static async Task WithoutHostAsync(string connectionString)
    {
        #region without-host
        await using var redis = await RedisDeployment.ConnectAsync(connectionString);

        var services = new ServiceCollection();
        services.AddSingleton(redis);
        services.AddRedisCoordinationCore().Configure(options => options.ApplicationName = "importer");

        await using var provider = services.BuildServiceProvider();
        var store = provider.GetRequiredService<IRedisStore>();
        #endregion
    }

    public static void AddSeveral(IHostApplicationBuilder builder)
    {
        #region several
        builder.AddRedisCoordination();            // ConnectionStrings:redis
        builder.AddRedisCoordination("reports");   // ConnectionStrings:reports
        builder.AddRedisClient("cache");           // Aspire.StackExchange.Redis
        #endregion
    }

    [RedisName("stock")]
    private sealed record Stock(int Available);

    [RedisName("order-placed")]
    private sealed record OrderPlaced(string OrderId, string Sku);

    [RedisName("payment-overdue")]
    private sealed record PaymentOverdue(string OrderId);

    /// <summary>Stands for the reader's own code.</summary>
    public interface ISupplier
    {
        Task<decimal[]> GetPricesAsync(CancellationToken cancellationToken);
    }

    /// <inheritdoc cref="ISupplier"/>
    public interface IDatabase
    {
        Task SavePricesAsync(decimal[] prices, long fencingToken, CancellationToken cancellationToken);
    }
}
