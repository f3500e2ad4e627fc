using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Sql.Outbox;

/// <summary>
/// Saves each sale and its event in one transaction of PostgreSQL. One handler then writes its invoice, and another counts it.
/// </summary>
internal static class OutboxSample
{
    public static void AddTo(IHostApplicationBuilder builder)
    {
        builder.Services.AddPooledDbContextFactory<Shop>(options => options.UseNpgsql(
            $"{builder.Configuration.GetConnectionString("postgres")};Database=sample_outbox",
            npgsql => npgsql.EnableRetryOnFailure()));
        builder.Services.AddHostedService<Sales>();

        #region outbox-setup
        var redis = builder.AddRedisCoordination().AddOutboxAndInbox<Shop>("shop");
        #endregion
        redis.Configure(options => options.ApplicationName = "Sql");
        redis.AddHandler<ItemSold, InvoiceWriter>("invoices");
        redis.AddHandler<ItemSold, SalesCounter>("totals");
    }
}
