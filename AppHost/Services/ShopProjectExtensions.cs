using Aspire.Hosting.Dotnet;

namespace AspireRedis.AppHost;

/// <summary>Adds the links, keys and settings of the shop's projects.</summary>
internal static class ShopProjectExtensions
{
    /// <summary>Links the API reference, and passes the service key and the hash of the operator key.</summary>
    public static IResourceBuilder<DotnetProjectResource> WithApi(this IResourceBuilder<DotnetProjectResource> api, ShopKeys keys)
    {
        api.WithUrlForEndpoint("http", (EndpointReference _) => new ResourceUrlAnnotation
        {
            Url = "/scalar",
            DisplayText = "API reference",
            DisplayOrder = 1,
        });
        // With Aspire's default, always_on, Inventory.Api would also trace the requests for the live data of the page.
        api.WithEnvironment("OTEL_TRACES_SAMPLER", "parentbased_always_on");
        api.WithKeyHash("Authentication__OperatorKeyHashes", keys.Operator);
        return api.WithEnvironment("Authentication__ServiceKey", keys.Service);
    }

    public static IResourceBuilder<DotnetProjectResource> WithShopPage(this IResourceBuilder<DotnetProjectResource> orders)
        => orders.WithUrlForEndpoint("http", (EndpointReference _) => new ResourceUrlAnnotation
        {
            Url = "/",
            DisplayText = "Page",
            DisplayOrder = 2,
        });

    /// <summary>Adds a health check, the hash of the metrics key and the settings for orders to each project.</summary>
    public static void AddProjectDefaults(this IDistributedApplicationBuilder builder, ShopKeys keys)
    {
        foreach (var resource in builder.Resources.OfType<DotnetProjectResource>().ToList())
        {
            var project = builder.CreateResourceBuilder(resource);
            // The services use plain HTTP here. Without this call, Aspire warns about an untrusted developer certificate at each start.
            project.WithoutHttpsCertificate();
            project.WithHttpHealthCheck("/health");
            // Aspire would link the root of each service, where most services have no page.
            project.WithUrlForEndpoint("http", url =>
            {
                url.Url = "/health";
                url.DisplayText = "Health";
            });
            project.WithKeyHash("Authentication__MetricsKeyHashes", keys.Metrics);
            project.WithOrderSettings();
            if (!builder.HasDashboard())
            {
                // Otherwise, the exporter's retries would delay the shutdown.
                project.WithEnvironment("OTEL_EXPORTER_OTLP_ENDPOINT", "");
            }
        }
    }

    /// <summary>Passes on the section <c>Orders</c>, so that the AppHost's command line can set <c>Orders:PaymentDelay</c>.</summary>
    private static void WithOrderSettings(this IResourceBuilder<DotnetProjectResource> project)
    {
        var settings = project.ApplicationBuilder.Configuration.GetSection("Orders").GetChildren();
        foreach (var setting in settings.Where(setting => !string.IsNullOrEmpty(setting.Value)))
        {
            project.WithEnvironment($"Orders__{setting.Key}", setting.Value);
        }
    }
}
