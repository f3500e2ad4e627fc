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
        Services = ShopService.All.ToDictionary(service => service, service => (standbyRegion is null
            ? builder.AddDotnetProject(service.Name, $"../{service.Project}/{service.Project}.csproj")
            : builder.AddProjectOnAnyPort($"{service.Name}-{standbyRegion}", service.Project)).WithRedisSettings());
        var inventory = Services[ShopService.Inventory];
        var orders = Services[ShopService.Orders];
        orders.WithUrlForEndpoint("http", url => url.DisplayText = "Page").WaitFor(inventory)
            .WithService(inventory, ShopService.Inventory.Name);
        orders.WithOperatorPage();
        foreach (var api in new[] { inventory, orders })
        {
            api.WithUrlForEndpoint("http", (EndpointReference _) => new ResourceUrlAnnotation { Url = "/scalar", DisplayText = "API reference" });
            api.WithEnvironment("Authentication__ServiceKey", keys.Service);
        }
        // With Aspire's default, always_on, Inventory.Api would also trace the requests for the live data of the page.
        inventory.WithEnvironment("OTEL_TRACES_SAMPLER", "parentbased_always_on");
    }

    public IReadOnlyDictionary<ShopService, IResourceBuilder<DotnetProjectResource>> Services { get; }

    public string UrlOf(ShopService service) => Services[service].GetEndpoint("http").Url;

    /// <summary>Connects all services to a Redis deployment without regions.</summary>
    public Shop Use(IResourceBuilder<IResourceWithConnectionString> redis)
    {
        Services.ToList().ForEach(service => service.Value.WithReference(redis.AsShopUser(service.Key.User), "redis").WaitFor(redis));
        return this;
    }

    /// <summary>Assigns all services to a region.</summary>
    public Shop Use(IResourceBuilder<RedisRegionsResource> regions, bool standby)
    {
        Services.ToList().ForEach(service => service.Value.WithRegion(regions, standby, user: service.Key.User));
        return this;
    }
}
