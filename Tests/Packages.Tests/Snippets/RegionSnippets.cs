using AspireRedis.Coordination;
using AspireRedis.Regions;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from src/Regions/README.md.</summary>
internal static class RegionSnippets
{
    public static void Service(WebApplicationBuilder builder)
    {
        #region region-of-a-service
        builder.AddRedisRegion();         // Regions:Name and Regions:Regions, see RegionOptions
        builder.AddRedisCoordination();   // package AspireRedis.AspNetCore
        #endregion
    }

    public static void Agent(WebApplicationBuilder builder)
    {
        #region region-agent
        builder.AddRedisRegionAgent();    // also needs Regions:Witnesses
        #endregion
    }

    public static async Task WithoutHostAsync(RegionOptions options, ConfigurationOptions connection)
    {
        #region region-without-host
        await using var monitor = new RegionMonitor(options);
        await using var redis = await RedisDeployment.ConnectAsync(connection, guard: monitor);
        #endregion
    }
}
