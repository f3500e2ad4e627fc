using System.Globalization;
using Aspire.Hosting.Dotnet;
using AspireRedis.Contracts;
using AspireRedis.Hosting;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.AppHost;

/// <summary>Adds the shop's Redis deployment according to the settings.</summary>
internal static class ShopRedisExtensions
{
    private const string TopologyKey = "Redis:Topology";
    private const string ModeKey = "Redis:Mode";
    private const string TlsKey = "Redis:Tls";
    private const string FsyncKey = "Redis:AppendFsync";

    /// <summary>Reads the setting <c>Redis:Topology</c>.</summary>
    /// <exception cref="InvalidOperationException">
    /// The value is not sentinel, single or cluster, or conflicts with another setting. The topology single does not support the
    /// <c>Redis:Mode</c> executable, and regions require the topology sentinel.
    /// </exception>
    public static ShopTopology ReadTopology(this IConfiguration configuration)
    {
        var setting = configuration[TopologyKey];
        var topology = setting?.Trim().ToLowerInvariant() switch
        {
            null or "" or "sentinel" => ShopTopology.Sentinel,
            "single" or "cluster" when configuration.HasRegions() => throw new InvalidOperationException(
                $"{ShopRegionsExtensions.Key} requires {TopologyKey} 'sentinel', but it is '{setting}'."),
            "single" => ShopTopology.Single,
            "cluster" => ShopTopology.Cluster,
            _ => throw new InvalidOperationException($"{TopologyKey} is '{setting}'; it must be sentinel, single or cluster."),
        };
        var mode = configuration[ModeKey]?.Trim();
        if (topology == ShopTopology.Single && string.Equals(mode, "executable", StringComparison.OrdinalIgnoreCase))
        {
            throw new InvalidOperationException(
                $"{TopologyKey} 'single' runs in a container, so {ModeKey} must be auto or container, not executable.");
        }
        return topology;
    }

    /// <summary>Returns the topology that the AppHost adds. A published application adds no servers.</summary>
    public static ShopTopology ReadTopology(this IDistributedApplicationBuilder builder)
    {
        var configured = builder.Configuration.ReadTopology();
        return builder.ExecutionContext.IsPublishMode ? ShopTopology.Existing : configured;
    }

    /// <summary>Adds the shop's users, and applies the settings in the section <c>Redis</c>.</summary>
    public static IResourceBuilder<IResourceWithConnectionString> WithShopSettings(this IResourceBuilder<RedisSentinelResource> sentinel)
    {
        var builder = sentinel.ApplicationBuilder;
        var persistence = builder.Configuration.ReadPersistence();
        sentinel.WithTopology(options => options with { Persistence = persistence }).WithTlsOfShop();
        if (builder.Configuration.HasRegions())
        {
            // One replica in each region is enough for local use, because every process runs twice.
            builder.AddStandbyServers(sentinel.WithReplicas(1));
        }
        sentinel.WithShopUsers();
        return builder.Configuration.KeepsData() ? sentinel.WithDataVolume() : sentinel;
    }

    /// <summary>Adds the shop's users, and applies the settings in the section <c>Redis</c>.</summary>
    public static IResourceBuilder<IResourceWithConnectionString> WithShopSettings(this IResourceBuilder<RedisClusterResource> cluster)
    {
        var persistence = cluster.ApplicationBuilder.Configuration.ReadPersistence();
        cluster.WithCluster(options => options with { Persistence = persistence })
            .WithTlsOfShop()
            .WithShopUsers();
        return cluster.ApplicationBuilder.Configuration.KeepsData() ? cluster.WithDataVolume() : cluster;
    }

    /// <summary>Adds the shop's users, and applies the setting <c>Redis:KeepData</c>.</summary>
    /// <exception cref="InvalidOperationException"><c>Redis:Tls</c> is set, or <c>Redis:AppendFsync</c> is <c>no</c>.</exception>
    public static IResourceBuilder<IResourceWithConnectionString> WithShopSettings(this IResourceBuilder<RedisResource> single)
    {
        var configuration = single.ApplicationBuilder.Configuration;
        if (configuration.HasTls())
        {
            throw new InvalidOperationException(
                $"{TlsKey} works only with the topologies 'sentinel' and 'cluster'. With 'single', Aspire enables TLS if the developer "
                + "certificate is trusted.");
        }
        if (configuration.ReadPersistence() == RedisPersistence.AofNoFsync)
        {
            throw new InvalidOperationException($"{FsyncKey} 'no' needs replicas. Use the topology 'sentinel' or 'cluster'.");
        }
        // By default, Aspire's Redis saves only snapshots, so a crash would lose the latest orders.
        single.WithArgs("--appendonly", "yes", "--appendfsync", "always")
            .WithRedisInsight()
            .WithStatusRows()
            .WithShopUsers();
        return configuration.KeepsData() ? single.WithDataVolume() : single;
    }

    /// <summary>Gives a service the connection string of its own Redis user, and makes it wait for Redis.</summary>
    public static IResourceBuilder<DotnetProjectResource> WithRedis(
        this IResourceBuilder<DotnetProjectResource> service,
        IResourceBuilder<IResourceWithConnectionString> redis,
        string user)
    {
        service.WithRedisSettings();
        if (redis.FindRegions() is { } regions)
        {
            return service.WithRegion(regions, standby: false, user: user);
        }
        return service.WithReference(redis.AsShopUser(user), "redis").WaitFor(redis);
    }

    /// <summary>Adds a Redis user for each service.</summary>
    public static IResourceBuilder<T> WithShopUsers<T>(this IResourceBuilder<T> redis)
        where T : RedisDeploymentResource
    {
        foreach (var service in ShopService.All)
        {
            redis.WithUser(service.User, $"{service.Rules}");
        }
        return redis;
    }

    /// <summary>Returns the shop's Redis resource with the connection string for a service's own Redis user.</summary>
    /// <param name="redis">The resource <c>redis</c>.</param>
    /// <param name="user">The <see cref="ShopService.User"/> of the service.</param>
    public static IResourceBuilder<IResourceWithConnectionString> AsShopUser(
        this IResourceBuilder<IResourceWithConnectionString> redis, string user) => redis switch
        {
            IResourceBuilder<RedisDeploymentResource> deployment => deployment.AsUser(user),
            IResourceBuilder<RedisResource> single => single.AsUser(user),
            // In a published application, the operator provides a connection string for each user.
            _ => redis.ApplicationBuilder.AddConnectionString($"{redis.Resource.Name}-{user}"),
        };

    /// <summary>Enables TLS if the setting <c>Redis:Tls</c> is true.</summary>
    public static IResourceBuilder<T> WithTlsOfShop<T>(this IResourceBuilder<T> redis)
        where T : RedisDeploymentResource
        => redis.ApplicationBuilder.Configuration.HasTls() ? redis.WithTls() : redis;

    public static bool KeepsData(this IConfiguration configuration) => configuration.GetValue<bool>("Redis:KeepData");

    private static RedisPersistence ReadPersistence(this ConfigurationManager configuration) => configuration[FsyncKey] switch
    {
        null or "" or "always" => RedisPersistence.AofAlways,
        "no" => RedisPersistence.AofNoFsync,
        var other => throw new InvalidOperationException($"{FsyncKey} is '{other}'; it must be always or no."),
    };

    private static bool HasTls(this IConfiguration configuration) => configuration.GetValue<bool>(TlsKey);

    /// <summary>Passes the number of partitions to a service: <c>Orders:Partitions</c>, or else 1, or 8 on a cluster.</summary>
    /// <exception cref="InvalidOperationException">The number is invalid.</exception>
    public static IResourceBuilder<DotnetProjectResource> WithRedisSettings(this IResourceBuilder<DotnetProjectResource> service)
    {
        var configuration = service.ApplicationBuilder.Configuration;
        var isCluster = configuration.ReadTopology() == ShopTopology.Cluster;
        var count = configuration[ShopPartitions.Setting];
        if (string.IsNullOrEmpty(count))
        {
            count = isCluster ? "8" : "1";
        }
        // Without Sentinels, a service that starts while the replicas are down could not know that it must wait for them.
        service.WithEnvironment("Redis__Durability", isCluster ? "Replica" : "");
        var partitions = ShopPartitions.Parse(count).Orders;
        return service.WithEnvironment("Orders__Partitions", partitions.Count.ToString(CultureInfo.InvariantCulture));
    }
}
