using Aspire.Hosting.Dotnet;
using AspireRedis.Contracts;
using AspireRedis.Hosting;

namespace AspireRedis.AppHost;

/// <summary>The services in <see cref="ShopService.All"/>, in one region.</summary>
internal sealed class Shop
{
    /// <summary>Adds the services to the application.</summary>
    /// <param name="builder">The application.</param>
    /// <param name="keys">The API keys for operators and services.</param>
    /// <param name="standbyRegion">
    /// The suffix for resource names; null for the initially active region, and if there are no regions.
    /// </param>
    public Shop(IDistributedApplicationBuilder builder, ShopKeys keys, string? standbyRegion = null)
    {
        Services = ShopService.All.ToDictionary(
            service => service,
            service => AddProject(builder, service, standbyRegion).WithRedisSettings());
        var inventory = Services[ShopService.Inventory];
        var orders = Services[ShopService.Orders];
        orders.WithUrlForEndpoint("http", url => url.DisplayText = "Page")
            .WaitFor(inventory)
            .WithService(inventory, ShopService.Inventory.Name)
            .WithOperatorPage();
        foreach (var api in new[] { inventory, orders })
        {
            api.WithUrlForEndpoint("http", (EndpointReference _) => new ResourceUrlAnnotation
            {
                Url = "/scalar",
                DisplayText = "API reference",
            });
            api.WithEnvironment("Authentication__ServiceKey", keys.Service);
        }
        // With Aspire's default, always_on, Inventory.Api would also trace the requests for the live data of the page.
        inventory.WithEnvironment("OTEL_TRACES_SAMPLER", "parentbased_always_on");
    }

    public IReadOnlyDictionary<ShopService, IResourceBuilder<DotnetProjectResource>> Services { get; }

    public string UrlOf(ShopService service) => Services[service].GetEndpoint("http").Url;

    /// <summary>Connects all services to a Redis deployment without regions.</summary>
    public void Use(IResourceBuilder<IResourceWithConnectionString> redis)
    {
        foreach (var (service, project) in Services)
        {
            project.WithReference(redis.AsShopUser(service.User), "redis");
            project.WaitFor(redis);
        }
    }

    /// <summary>Assigns all services to a region.</summary>
    public void Use(IResourceBuilder<RedisRegionsResource> regions, bool standby)
    {
        foreach (var (service, project) in Services)
        {
            project.WithRegion(regions, standby, user: service.User);
        }
    }

    private static IResourceBuilder<DotnetProjectResource> AddProject(
        IDistributedApplicationBuilder builder,
        ShopService service,
        string? standbyRegion)
    {
        if (standbyRegion is null)
        {
            return builder.AddDotnetProject(service.Name, $"../{service.Project}/{service.Project}.csproj");
        }
        return builder.AddProjectOnAnyPort($"{service.Name}-{standbyRegion}", service.Project);
    }
}
