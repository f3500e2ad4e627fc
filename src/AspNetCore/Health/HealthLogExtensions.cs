using AspireRedis.AspNetCore;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Provides the extension method that logs each finding of a health check once.</summary>
public static class HealthLogExtensions
{
    /// <summary>
    /// Logs when a health check of the application fails, reports another problem, or recovers. Turns off the entries that .NET writes
    /// for a failed check at each probe.
    /// </summary>
    /// <remarks>
    /// The checks run in the background, by default every 30 s; see <see cref="HealthCheckPublisherOptions"/>. A failure is information
    /// at first. It becomes a warning or an error when the check has failed three times in a row.
    /// </remarks>
    /// <param name="builder">The builder of the health checks.</param>
    /// <returns>The same builder.</returns>
    public static IHealthChecksBuilder LogChanges(this IHealthChecksBuilder builder)
    {
        ArgumentNullException.ThrowIfNull(builder);
        builder.Services.TryAddEnumerable(ServiceDescriptor.Singleton<IHealthCheckPublisher, HealthLog>());
        builder.Services.AddLogging(
            logging => logging.AddFilter("Microsoft.Extensions.Diagnostics.HealthChecks.DefaultHealthCheckService", LogLevel.None));
        return builder;
    }
}
