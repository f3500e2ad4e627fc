using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Rows;

namespace Aspire.Hosting;

/// <summary>Provides an extension method that links a service's page for operators with the Aspire dashboard.</summary>
public static class OperatorPageBuilderExtensions
{
    /// <summary>
    /// Shows a link to the service's page for operators on the dashboard. The page in turn links each event to its trace on the
    /// dashboard. The service must call <c>MapOperatorPage</c>.
    /// </summary>
    /// <param name="builder">The resource builder for the service.</param>
    /// <param name="path">The path that the service passes to <c>MapOperatorPage</c>. Default <c>/operations</c>.</param>
    /// <param name="endpointName">The service's endpoint. Default <c>http</c>.</param>
    /// <returns>The same builder.</returns>
    /// <exception cref="ArgumentException">The path is empty.</exception>
    public static IResourceBuilder<T> WithOperatorPage<T>(
        this IResourceBuilder<T> builder,
        string path = "/operations",
        string endpointName = "http")
        where T : IResourceWithEndpoints, IResourceWithEnvironment
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrWhiteSpace(path);
        var link = new OperatorPageLink(builder.GetEndpoint(endpointName), $"/{path.Trim('/')}/");
        return builder
            .WithAnnotation(link)
            .WithUrlForEndpoint(endpointName, (EndpointReference _) => new ResourceUrlAnnotation
            {
                Url = link.Path,
                DisplayText = "Operations",
            })
            .WithEnvironment(context =>
            {
                // Aspire adds the dashboard only when the application starts.
                if (FindDashboard(builder.ApplicationBuilder) is { } dashboard)
                {
                    context.EnvironmentVariables["Operations__TraceUrl"] = $"{dashboard.Url}/traces/detail/";
                }
            });
    }

    private static EndpointReference? FindDashboard(IDistributedApplicationBuilder application)
        => application.Resources
            .OfType<IResourceWithEndpoints>()
            .Where(resource => resource.Name == "aspire-dashboard")
            .SelectMany(dashboard => dashboard.GetEndpoints())
            .FirstOrDefault(endpoint => endpoint is { EndpointName: "http" or "https", IsAllocated: true });
}
