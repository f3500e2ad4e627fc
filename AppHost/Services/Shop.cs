using Aspire.Hosting.Dotnet;
using AspireRedis.Contracts;

namespace AspireRedis.AppHost;

/// <summary>Finds the resources of the shop's services in one region.</summary>
/// <param name="builder">The application.</param>
/// <param name="suffix">The suffix of the resource names, which only the standby region has.</param>
internal sealed class Shop(IDistributedApplicationBuilder builder, string suffix = "")
{
    public IReadOnlyDictionary<ShopService, IResourceBuilder<DotnetProjectResource>> Services { get; } = ShopService.All
        .ToDictionary(service => service, service => builder.CreateResourceBuilder<DotnetProjectResource>(service.Name + suffix));

    public string UrlOf(ShopService service) => Services[service].GetEndpoint("http").Url;
}
