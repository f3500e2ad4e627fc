using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/schedules.md.</summary>
internal static class ScheduleSnippets
{
    public static async Task ScheduleAsync(IRedisStore store, Order order)
    {
        #region timer
        await store.WriteAsync(tx =>
        {
            tx.Set(order.Id, order);
            tx.Schedule(new PaymentOverdue(order.Id), TimeSpan.FromMinutes(15), key: order.Id);
        });

        // When the payment arrives:
        await store.WriteAsync(tx => tx.CancelScheduled<PaymentOverdue>(order.Id));
        #endregion
    }

    public static void AddServices(IHostApplicationBuilder builder, TimeZoneInfo timeZone)
    {
        #region add-leader
        builder.AddRedisCoordination()
            .AddLeaderService<PriceImport>("price-import");
        #endregion
        #region add-job
        builder.AddRedisCoordination()
            .AddRecurringJob<NightlyReport>("nightly-report", "0 2 * * *", job => job.TimeZone = timeZone);
        #endregion
    }

    public static async Task SetJobAsync(IRecurringJobs jobs, string tenantId, TimeZoneInfo timeZone)
    {
        #region set-job
        await jobs.SetAsync("tenant-report", argument: tenantId, "H 2 * * *", timeZone);
        await jobs.RemoveAsync("tenant-report", tenantId);
        #endregion
    }

    [RedisName("order")]
    internal sealed record Order(string Id);

    [RedisName("payment-overdue")]
    internal sealed record PaymentOverdue(string OrderId);

    internal interface IPriceStore
    {
        Task ImportAsync(long fencingToken, CancellationToken cancellationToken);
    }

    internal interface IReports
    {
        Task SendAsync(DateOnly day, CancellationToken cancellationToken);
    }

    #region leader
    internal sealed class PriceImport(IPriceStore prices, ILease lease) : BackgroundService
    {
        protected override async Task ExecuteAsync(CancellationToken stoppingToken)
        {
            while (true)
            {
                await prices.ImportAsync(lease.FencingToken, stoppingToken);
                await Task.Delay(TimeSpan.FromMinutes(1), stoppingToken);
            }
        }
    }
    #endregion

    #region job
    internal sealed class NightlyReport(IReports reports) : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        {
            var day = DateOnly.FromDateTime(context.Occurrence.Date);
            return reports.SendAsync(day, cancellationToken);
        }
    }
    #endregion
}
