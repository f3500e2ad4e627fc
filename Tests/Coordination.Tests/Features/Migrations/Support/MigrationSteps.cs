using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Runs the background work of migrations at a time that the test chooses.</summary>
internal static class MigrationSteps
{
    public static IRedisStore Store(this IHost host) => host.Services.GetRequiredService<IRedisStore>();

    public static Migration MigrationOf<T>(this IRedisStore store) => new((RedisStore)store, ((RedisStore)store).Records.Of<T>());

    /// <summary>Migrates a type without waiting for older instances, and returns the ids of the blocking records.</summary>
    public static async Task<string[]> MigrateAsync<T>(this IRedisStore store)
    {
        var migration = store.MigrationOf<T>();
        await migration.ContinueAsync(TimeSpan.MaxValue, default);
        var progress = await migration.ReadProgressAsync(default);
        return [.. progress?.BlockingRecords.Select(record => record.Id) ?? []];
    }

    /// <summary>Pretends that an instance has been reporting for a long time, so that its migrations need not wait.</summary>
    public static async Task SkipWaitForReportsAsync(this IServiceProvider services)
    {
        if (services.Deployment().Backend is not RedisBackend { Deployment: var deployment })
        {
            return;
        }

        const string Backdate = "redis.call('HSET', KEYS[1], ARGV[1], (redis.call('HGET', KEYS[1], ARGV[1]):gsub(',%d+', ',0', 1)))";
        var reporter = services.GetRequiredService<InstanceReporter>();
        var key = deployment.UserKeys.Reports;
        await reporter.ReportAsync(default);
        await deployment.RunAsync(
            key, database => database.ExecuteAsync("EVAL", Backdate, 1, key, reporter.Describe().Id), repeatable: true, default);
    }

    /// <summary>Updates and returns the result of the health check <c>records</c>.</summary>
    public static async Task<HealthReportEntry> CheckRecordsAsync(this IHost host)
    {
        await host.Services.Deployment().Migrations.CheckAsync(default);
        var report = await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync(check => check.Name == "records");
        return report.Entries["records"];
    }
}
