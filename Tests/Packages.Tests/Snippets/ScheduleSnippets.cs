using System.Text.Json.Serialization;
using AspireRedis.Client;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/schedules.md.</summary>
internal static partial class ScheduleSnippets
{
    public static async Task ScheduleAsync(StreamProducer producer, Order order)
    {
        #region schedule
        await producer.ScheduleAsync(Topics.PaymentOverdue, new(order.Id), TimeSpan.FromMinutes(15), eventId: order.Id);

        // When the payment arrives:
        await producer.CancelScheduledAsync(Topics.PaymentOverdue, order.Id);
        #endregion
    }

    public static async Task ScheduleWithStateAsync(StreamProducer producer, RedisDeployment redis, RedisScript placeOrder, Order order)
    {
        #region schedule-with-state
        using var overdue = producer.PrepareSchedule(Topics.PaymentOverdue, new(order.Id), TimeSpan.FromMinutes(15), eventId: order.Id);
        await redis.EvaluateAsync(placeOrder, [order.Key, .. overdue.Keys], ["placed", .. overdue.Arguments]);
        #endregion
    }

    public static void AddServices(IServiceCollection services, TimeZoneInfo timeZone)
    {
        #region add-leader
        services.AddLeaderService<PriceImport>("price-import");
        #endregion
        #region add-job
        services.AddRecurringJob<NightlyReport>("nightly-report", "0 2 * * *", timeZone);
        #endregion
    }

    public static void MapJobs(WebApplication app)
    {
        #region map-jobs
        app.MapRecurringJobs().RequireAuthorization("operators");
        #endregion
    }

    internal sealed record Order(string Id, RedisKey Key);

    internal sealed record PaymentOverdue(string OrderId);

    internal static class Topics
    {
        public static StreamTopic<PaymentOverdue> PaymentOverdue { get; } = new("{payments}:overdue", "payment-overdue", 1, Json.Default.PaymentOverdue);
    }

    [JsonSerializable(typeof(PaymentOverdue))]
    internal sealed partial class Json : JsonSerializerContext;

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
        public Task RunAsync(DateTimeOffset occurrence, CancellationToken cancellationToken)
            => reports.SendAsync(DateOnly.FromDateTime(occurrence.Date), cancellationToken);
    }
    #endregion
}
