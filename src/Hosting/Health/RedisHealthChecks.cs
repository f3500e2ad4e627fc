using Aspire.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Hosting.Health;

/// <summary>Registers health checks that query Redis without changing anything.</summary>
internal static class RedisHealthChecks
{
    /// <summary>Registers a health check. <paramref name="findProblem"/> returns the problem, or null if there is none.</summary>
    public static string Add(
        IDistributedApplicationBuilder builder,
        string key,
        Func<CancellationToken, Task<string?>> findProblem)
    {
        builder.Services.AddHealthChecks().AddAsyncCheck(key, async token =>
        {
            try
            {
                var problem = await findProblem(token);
                return problem is null ? HealthCheckResult.Healthy() : HealthCheckResult.Unhealthy(problem);
            }
            catch (InvalidOperationException e)
            {
                return HealthCheckResult.Unhealthy(e.Message);
            }
        });
        return key;
    }
}
