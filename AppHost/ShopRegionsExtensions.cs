using Aspire.Hosting.Dotnet;
using AspireRedis.Hosting;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.AppHost;

/// <summary>Runs the shop in two regions on one machine if the setting <c>Redis:Regions</c> is true.</summary>
internal static class ShopRegionsExtensions
{
    public const string Key = "Redis:Regions";

    /// <summary>The name of the initial standby region, which is also the suffix of its services' names.</summary>
    public const string StandbyRegion = "eu";

    private const string ActiveRegion = "us";
    private const string LatencyKey = "Redis:LinkLatency";

    public static bool HasRegions(this IConfiguration configuration) => configuration.GetValue<bool>(Key);

    /// <summary>
    /// Adds the standby region and the witnesses, which are not published. Returns null if <c>Redis:Regions</c> is not true.
    /// </summary>
    /// <exception cref="InvalidOperationException"><c>Redis:KeepData</c> is set, or the link latency is out of range.</exception>
    public static IResourceBuilder<RedisRegionsResource>? AddShopRegions(
        this IDistributedApplicationBuilder builder,
        IResourceBuilder<IResourceWithConnectionString> redis)
    {
        if (!builder.Configuration.HasRegions() || redis is not IResourceBuilder<RedisSentinelResource> sentinel)
        {
            return null;
        }
        if (builder.Configuration.GetValue<bool>("Redis:KeepData"))
        {
            throw new InvalidOperationException(
                $"{Key} and Redis:KeepData cannot be combined, because the link between the regions gets new ports at each start.");
        }
        var latency = builder.Configuration.GetValue<TimeSpan>(LatencyKey);
        if (latency < TimeSpan.Zero || latency > TimeSpan.FromSeconds(10))
        {
            throw new InvalidOperationException($"{LatencyKey} is {latency}; it must be between 0 and 10 s.");
        }
        var witnesses = builder.AddRedlockNodes("witnesses", 3)
            .WithTlsOfShop()
            .WithPassword();
        var regions = sentinel.WithStandbyRegion(StandbyRegion, witnesses, ActiveRegion)
            .WithLink(latency);
        sentinel.WithShopUsers();
        return regions;
    }

    /// <summary>Adds a reference to another service under its usual name, even if the resource name has a region's suffix.</summary>
    public static IResourceBuilder<DotnetProjectResource> WithService(
        this IResourceBuilder<DotnetProjectResource> builder,
        IResourceBuilder<DotnetProjectResource> service,
        string name)
    {
        if (service.Resource.Name == name)
        {
            return builder.WithReference(service);
        }
        return builder.WithEnvironment($"services__{name}__http__0", service.GetEndpoint("http"));
    }

    /// <summary>Adds one agent for each region. In production, run two agents in each region, so that one can replace the other.</summary>
    public static IResourceBuilder<DotnetProjectResource>[] AddRegionAgents(
        this IDistributedApplicationBuilder builder,
        IResourceBuilder<RedisRegionsResource> regions)
    {
        var active = builder.AddProjectOnAnyPort($"region-agent-{ActiveRegion}", "Regions.Agent");
        var standby = builder.AddProjectOnAnyPort($"region-agent-{StandbyRegion}", "Regions.Agent");
        active.WithRegionControl(regions, standby: false);
        standby.WithRegionControl(regions, standby: true);
        return [active, standby];
    }

    /// <summary>Adds a project without its launch profile, whose fixed port another instance may use.</summary>
    public static IResourceBuilder<DotnetProjectResource> AddProjectOnAnyPort(
        this IDistributedApplicationBuilder builder,
        string name,
        string project)
    {
        var path = $"../{project}/{project}.csproj";
        return builder.AddDotnetProject(name, path, options => options.ExcludeLaunchProfile = true)
            .WithHttpEndpoint()
            .WithEnvironment("ASPNETCORE_ENVIRONMENT", builder.Environment.EnvironmentName);
    }
}
