using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting;
using AspireRedis.Hosting.Commands;
using AspireRedis.Hosting.Health;

namespace Aspire.Hosting;

/// <summary>Provides extension methods that add a standby region to a Sentinel deployment in an Aspire application.</summary>
public static class RedisRegionsBuilderExtensions
{
    /// <summary>
    /// Adds a standby region: a second deployment <c>NAME-REGION</c> that replicates from this one and can take over. The standby copies
    /// this deployment's current options, including the number of nodes, persistence and TLS.
    /// </summary>
    /// <remarks>
    /// <para>
    /// Start an agent for each region (<see cref="WithRegionControl"/>). Without agents, neither region accepts writes from services that
    /// use <see cref="WithRegion"/>. The resource <c>NAME-regions</c> has commands to switch between the regions and to cut the link
    /// between them.
    /// </para>
    /// <para>
    /// In containers, regions need Docker on Linux. Docker Desktop, Podman and rootless engines do not work, because the gateway of a
    /// container network must be an address of this machine.
    /// </para>
    /// </remarks>
    /// <param name="builder">The resource builder for the deployment that is initially active.</param>
    /// <param name="region">The name of the standby region, which can contain letters, digits, <c>-</c>, <c>_</c> and <c>.</c>.</param>
    /// <param name="witnesses">The lock nodes that decide which region accepts writes.</param>
    /// <param name="activeRegion">The name of the region that is initially active. Default <c>home</c>.</param>
    /// <returns>The resource builder for the regions.</returns>
    /// <exception cref="InvalidOperationException">
    /// The deployment has a chosen password, has no Sentinels, uses <see cref="RedisPersistence.AofNoFsync"/>, or already has a standby.
    /// </exception>
    /// <exception cref="ArgumentException">Both regions have the same name.</exception>
    public static IResourceBuilder<RedisRegionsResource> WithStandbyRegion(
        this IResourceBuilder<RedisSentinelResource> builder,
        string region,
        IResourceBuilder<RedlockNodesResource> witnesses,
        string activeRegion = "home")
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrWhiteSpace(region);
        ArgumentNullException.ThrowIfNull(witnesses);
        ArgumentException.ThrowIfNullOrWhiteSpace(activeRegion);
        var active = builder.Resource;
        if (region == activeRegion)
        {
            throw new ArgumentException(
                $"Both regions have the name '{region}'. Choose another one for the standby.", nameof(region));
        }

        if (active.Regions is not null)
        {
            throw new InvalidOperationException(
                $"{active.Name} is already in a region. A deployment can have only one standby.");
        }

        if (active.HasGivenPassword)
        {
            throw new InvalidOperationException(
                $"{active.Name} has a password. Remove WithPassword, because each Redis user of a region has its own.");
        }

        if (active.Options.Sentinels == 0)
        {
            throw new InvalidOperationException($"{active.Name} has no Sentinels, which a standby region requires.");
        }

        if (active.Options.Persistence == RedisPersistence.AofNoFsync)
        {
            throw new InvalidOperationException($"{active.Name} has 'appendfsync no', but regions require 'appendfsync always'.");
        }

        var application = builder.ApplicationBuilder;
        var standby = application.AddRedisSentinel($"{active.Name}-{region}")
            .WithTopology(_ => active.Options with { ServiceName = $"{active.Options.ServiceName}-{region}" });
        standby.Resource.TlsEnabled = active.TlsEnabled;
        standby.Resource.GivenTls = active.GivenTls;
        standby.Resource.Users = active.Users;
        RedisDeployments.Arrange(standby);

        // The standby replicates from this primary, so the primary must start first.
        standby.Resource.Nodes[0].Annotations.Add(new WaitAnnotation(active.Nodes[0], WaitType.WaitUntilHealthy));
        var regions = new RedisRegionsResource(active, activeRegion, standby.Resource, region, witnesses.Resource);
        return AddRegions(application, regions);
    }

    /// <summary>Slows down the link between the regions, to simulate a long distance.</summary>
    /// <param name="builder">The resource builder for the regions.</param>
    /// <param name="latency">The latency in each direction; from 0 to 10 seconds.</param>
    /// <param name="bytesPerSecond">The total bandwidth of both directions in bytes per second. Null, the default, means no limit.</param>
    /// <returns>The same builder.</returns>
    /// <exception cref="ArgumentOutOfRangeException">The latency is out of range, or the bandwidth is not positive.</exception>
    public static IResourceBuilder<RedisRegionsResource> WithLink(
        this IResourceBuilder<RedisRegionsResource> builder,
        TimeSpan latency,
        long? bytesPerSecond = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentOutOfRangeException.ThrowIfLessThan(latency, TimeSpan.Zero);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(latency, TimeSpan.FromSeconds(10));
        if (bytesPerSecond is { } rate)
        {
            ArgumentOutOfRangeException.ThrowIfNegativeOrZero(rate, nameof(bytesPerSecond));
        }

        builder.Resource.Link.Latency = latency;
        builder.Resource.Link.BytesPerSecond = bytesPerSecond;
        return builder;
    }

    /// <summary>
    /// Runs a service in a region. The service gets the connection string of the region's deployment, and the configuration section
    /// <c>Regions</c>, which the method <c>AddRedisRegion</c> in AspireRedis.Regions reads.
    /// </summary>
    /// <param name="builder">The resource builder for the service.</param>
    /// <param name="regions">The resource builder for the regions.</param>
    /// <param name="standby">true for the region that is initially the standby; false for the one that is initially active.</param>
    /// <param name="connectionName">The name of the connection string. Default <c>redis</c>.</param>
    /// <param name="user">
    /// The service's Redis user, which was added with <see cref="RedisDeploymentBuilderExtensions.WithUser"/>. Null, the default, means
    /// the user <c>app</c>, which all services can share.
    /// </param>
    /// <returns>The same builder.</returns>
    public static IResourceBuilder<T> WithRegion<T>(
        this IResourceBuilder<T> builder,
        IResourceBuilder<RedisRegionsResource> regions,
        bool standby,
        string connectionName = "redis",
        string? user = null)
        where T : IResourceWithEnvironment, IResourceWithWaitSupport
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(regions);
        var resource = standby ? regions.Resource.Standby : regions.Resource.Active;
        var deployment = regions.ApplicationBuilder.CreateResourceBuilder(resource);
        return builder
            .WithReference(user is null ? deployment : deployment.AsUser(user), connectionName)
            .WithSettings(regions.Resource, standby, control: false, user)
            .WaitFor(deployment);
    }

    /// <summary>
    /// Gives an agent or an operator's tool administrative access to both regions. The process gets the configuration section
    /// <c>Regions</c> with the addresses and passwords of all nodes.
    /// </summary>
    /// <param name="builder">The resource builder for the agent.</param>
    /// <param name="regions">The resource builder for the regions.</param>
    /// <param name="standby">
    /// true if the agent manages the region that is initially the standby; false for the one that is initially active.
    /// </param>
    /// <returns>The same builder.</returns>
    public static IResourceBuilder<T> WithRegionControl<T>(
        this IResourceBuilder<T> builder,
        IResourceBuilder<RedisRegionsResource> regions,
        bool standby)
        where T : IResourceWithEnvironment, IResourceWithWaitSupport
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(regions);
        var application = regions.ApplicationBuilder;
        return builder
            .WithSettings(regions.Resource, standby, control: true)
            .WaitFor(application.CreateResourceBuilder(regions.Resource.Active))
            .WaitFor(application.CreateResourceBuilder(regions.Resource.Standby))
            .WaitFor(application.CreateResourceBuilder(regions.Resource.Witnesses));
    }

    /// <summary>
    /// Returns the settings for administrative access to both regions, such as <c>Regions:Witnesses</c>. They contain passwords.
    /// </summary>
    /// <param name="builder">The resource builder for the regions.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. The method waits until the application has started and assigned all addresses.
    /// </param>
    /// <returns>The names and values of the settings.</returns>
    public static async Task<IReadOnlyDictionary<string, string>> ControlSettingsAsync(
        this IResourceBuilder<RedisRegionsResource> builder,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(builder);
        var regions = builder.Resource;
        await regions.WaitForLayoutAsync(cancellationToken);
        return regions.SettingsFor(regions.ActiveRegion, control: true, user: null);
    }

    private static IResourceBuilder<RedisRegionsResource> AddRegions(
        IDistributedApplicationBuilder application,
        RedisRegionsResource regions)
    {
        foreach (var deployment in new[] { regions.Active, regions.Standby })
        {
            deployment.Regions = regions;
            deployment.PasswordParameter = null;
            deployment.Secret = ParameterResourceBuilderExtensions.CreateDefaultPasswordParameter(
                application,
                $"{deployment.Name}-secret",
                special: false);
        }

        var watcher = new RegionsWatcher(regions);
        var builder = application.AddResource(regions)
            .WithInitialState(RedisDeployments.NotStarted("Redis regions"))
            .WithIconName("GlobeLocation")
            .WithHealthCheck(RedisHealthChecks.Add(application, $"{regions.Name}_complete", watcher.FindProblemAsync))
            .ExcludeFromManifest()
            .OnInitializeResource((_, @event, cancellationToken) => watcher.InitializeAsync(@event, cancellationToken));
        RegionCommands.AddTo(builder);
        return builder;
    }

    private static IResourceBuilder<T> WithSettings<T>(
        this IResourceBuilder<T> builder,
        RedisRegionsResource regions,
        bool standby,
        bool control,
        string? user = null)
        where T : IResourceWithEnvironment
        => builder.WithEnvironment(async context =>
        {
            if (context.ExecutionContext.IsPublishMode)
            {
                return;
            }

            await regions.WaitForLayoutAsync(context.CancellationToken);
            var region = standby ? regions.StandbyRegion : regions.ActiveRegion;
            foreach (var (name, value) in regions.SettingsFor(region, control, user))
            {
                context.EnvironmentVariables[name.Replace(":", "__", StringComparison.Ordinal)] = value;
            }
        });
}
