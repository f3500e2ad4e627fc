using Aspire.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Hosting.Health;

/// <summary>Registers health checks that query Redis without changing anything.</summary>
internal static class RedisHealthChecks
{
    /// <summary>Registers a health check. <paramref name="missing"/> returns the problem, or null if there is none.</summary>
    public static string Add(IDistributedApplicationBuilder builder, string key, Func<CancellationToken, Task<string?>> missing)
    {
        builder.Services.AddHealthChecks().AddAsyncCheck(key, async token =>
        {
            try
            {
                return await missing(token) is { } what ? HealthCheckResult.Unhealthy(what) : HealthCheckResult.Healthy();
            }
            catch (InvalidOperationException e)
            {
                return HealthCheckResult.Unhealthy(e.Message);
            }
        });
        return key;
    }
}
