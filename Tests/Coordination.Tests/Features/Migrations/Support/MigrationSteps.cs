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

    /// <summary>Updates and returns the result of the health check <c>records</c>.</summary>
    public static async Task<HealthReportEntry> CheckRecordsAsync(this IHost host)
    {
        await host.Services.Deployment().Migrations.CheckAsync(default);
        var report = await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync(check => check.Name == "records");
        return report.Entries["records"];
    }
}
