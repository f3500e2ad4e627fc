using Aspire.Hosting.Dotnet;
using AspireRedis.Contracts;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AppHost;

/// <summary>Finds the resources of the shop's services in one region.</summary>
/// <param name="builder">The application.</param>
/// <param name="suffix">The suffix of the resource names, which only the standby region has.</param>
internal sealed class Shop(IDistributedApplicationBuilder builder, string suffix = "")
{
    public IReadOnlyDictionary<ShopService, IResourceBuilder<DotnetProjectResource>> Services { get; } = ShopService.All
        .ToDictionary(service => service, service => builder.CreateResourceBuilder<DotnetProjectResource>(service.Name + suffix));

    /// <summary>Returns the shop of each region.</summary>
    public static Shop[] AllOf(IDistributedApplicationBuilder builder)
        => builder.Configuration.HasRegions() ? [new(builder), new(builder, ShopRegionsExtensions.StandbySuffix)] : [new(builder)];

    /// <summary>Returns the shop that currently accepts orders.</summary>
    public static Shop ActiveOf(IDistributedApplicationBuilder builder, IServiceProvider services)
    {
        var notifications = services.GetRequiredService<ResourceNotificationService>();
        if (!notifications.TryGetCurrentState("redis-regions", out var regions))
        {
            return new Shop(builder);
        }

        var active = regions.Snapshot.Properties.FirstOrDefault(property => property.Name == "redis.region.active");
        return active?.Value is ShopRegionsExtensions.StandbyRegion ? new(builder, ShopRegionsExtensions.StandbySuffix) : new(builder);
    }

    public string UrlOf(ShopService service) => Services[service].GetEndpoint("http").Url;
}
