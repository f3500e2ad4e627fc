using Aspire.Hosting.Dotnet;
using System.Globalization;
using AspireRedis.Contracts;
using AspireRedis.Hosting;

namespace AspireRedis.AppHost;

/// <summary>Contains the shop's services in one region. Without regions, contains all services.</summary>
internal sealed record Shop(
    IResourceBuilder<DotnetProjectResource> Inventory,
    IResourceBuilder<DotnetProjectResource> Orders,
    IResourceBuilder<DotnetProjectResource> Notifications)
{
    public IEnumerable<IResourceBuilder<DotnetProjectResource>> Services => [Inventory, Orders, Notifications];

    /// <summary>Gets each service and the name of its Redis user.</summary>
    private IEnumerable<(IResourceBuilder<DotnetProjectResource> Service, string User)> Users =>
        [(Inventory, ShopRedisUsers.Inventory), (Orders, ShopRedisUsers.Orders), (Notifications, ShopRedisUsers.Notifications)];

    /// <summary>Adds the services to the application.</summary>
    /// <param name="builder">The application.</param>
    /// <param name="topology">The topology of the Redis servers.</param>
    /// <param name="partitions">The partitions of the shop's keys.</param>
    /// <param name="keys">The API keys for operators and services.</param>
    /// <param name="suffix">The suffix for resource names. Empty for the initially active region, and if there are no regions.</param>
    public static Shop Add(
        IDistributedApplicationBuilder builder, ShopTopology topology, ShopPartitions partitions, ShopKeys keys, string suffix = "")
    {
        var inventory = AddService(builder, "Inventory.Api", "inventory-api", suffix).WithDurabilityOf(topology, "Reservations")
            .WithSeedCommand(keys);
        var orders = AddService(builder, "Orders.Api", "orders-api", suffix).WithDurabilityOf(topology, "Orders");
        var notifications = AddService(builder, "Notifications.Worker", "notifications-worker", suffix)
            .WithDurabilityOf(topology, "Mail");
        var shop = new Shop(inventory, orders, notifications);
        foreach (var service in shop.Services)
        {
            // The services use plain HTTP here. Without this call, Aspire warns about an untrusted developer certificate at each start.
            service.WithoutHttpsCertificate().WithHttpHealthCheck("/health").WithEnvironment(
                ShopPartitions.Setting.Replace(":", "__", StringComparison.Ordinal),
                partitions.Count.ToString(CultureInfo.InvariantCulture));
        }
        // With Aspire's default, always_on, the dashboard would show the warm-up requests from Orders.Api.
        inventory.WithEnvironment("OTEL_TRACES_SAMPLER", "parentbased_always_on");
        orders.WithUrlForEndpoint("http", url => url.DisplayText = "Page");
        foreach (var api in new[] { inventory, orders })
        {
            api.WithUrlForEndpoint("http", (EndpointReference _) => new ResourceUrlAnnotation { Url = "/scalar", DisplayText = "API reference" });
            api.WithEnvironment("Authentication__ServiceKey", keys.Service);
        }
        orders.WithService(inventory, "inventory-api").WaitFor(inventory);
        // Inventory.Api asks Orders.Api whether an order was placed before it returns reserved items to stock.
        inventory.WithService(orders, "orders-api");
        return shop;
    }

    /// <summary>Connects all services to a Redis deployment without regions.</summary>
    public void Use(IResourceBuilder<IResourceWithConnectionString> redis)
    {
        foreach (var (service, user) in Users)
        {
            service.WithReference(redis.AsShopUser(user), redis.Resource.Name).WaitFor(redis);
        }
    }

    /// <summary>Assigns all services to a region.</summary>
    public void Use(IResourceBuilder<RedisRegionsResource> regions, bool standby)
    {
        foreach (var (service, user) in Users)
        {
            service.WithRegion(regions, standby, user: user);
        }
    }

    private static IResourceBuilder<DotnetProjectResource> AddService(
        IDistributedApplicationBuilder builder, string project, string name, string suffix)
        => suffix.Length == 0 ? builder.AddDotnetProject(name, PathOf(project))
            // The launch profile contains a fixed port, which the first instance already uses.
            : builder.AddDotnetProject($"{name}-{suffix}", PathOf(project), options => options.ExcludeLaunchProfile = true).WithHttpEndpoint()
                .WithEnvironment("ASPNETCORE_ENVIRONMENT", builder.Environment.EnvironmentName);

    private static string PathOf(string project) => $"../{project}/{project}.csproj";
}
