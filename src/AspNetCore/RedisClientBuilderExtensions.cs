using AspireRedis.AspNetCore;
using AspireRedis.AspNetCore.Idempotency;
using AspireRedis.AspNetCore.Operations;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using OpenTelemetry.Metrics;
using OpenTelemetry.Trace;
using StackExchange.Redis;

namespace Microsoft.Extensions.Hosting;

/// <summary>Provides extension methods that add Redis to a host.</summary>
public static class RedisClientBuilderExtensions
{
    /// <summary>
    /// Adds the services of <see cref="RedisCoordinationServiceCollectionExtensions.AddRedisCoordinationCore"/> to a
    /// host, together with health checks, traces and metrics. The host starts even if Redis is unavailable.
    /// </summary>
    /// <remarks>
    /// <para>These health checks have the tag <c>ready</c>:</para>
    /// <list type="bullet">
    /// <item>
    /// <c>redis-coordination</c> is unhealthy if no primary responds. With Sentinel, it is degraded if there is no replica
    /// or no quorum of Sentinels. With a Redis Cluster, it is degraded if only some shards respond, if a
    /// shard has no replica, or while a slot moves key by key.
    /// </item>
    /// <item>
    /// <c>redis-server</c> is degraded if a server has an unsafe setting or is short of resources, and unhealthy
    /// if the library does not support it. It is also degraded for an hour after Redis has lost commits, and while the
    /// connection string names another address than at the start.
    /// </item>
    /// <item>
    /// <c>consumers</c> is degraded if a consumer group exceeds a limit in the section <c>Consumer:Health</c>, if
    /// another service uses its name for other handlers, or if an earlier release has left work in a group that no service runs.
    /// </item>
    /// <item>
    /// <c>jobs</c> is degraded if a recurring job is overdue, stuck, skipped or given up, or a leader service is stuck
    /// or has just failed.
    /// </item>
    /// <item>
    /// <c>records</c> is degraded while <see cref="IRecordMigrations"/> lists a migration, and after a write or an event was
    /// refused because its name belongs to another service.
    /// </item>
    /// </list>
    /// <para>In a standby region (package AspireRedis.Regions), all of them are healthy.</para>
    /// <para>
    /// The configuration overrides options that are set in code: the section <c>Redis</c> for
    /// <see cref="RedisCoordinationOptions"/>, and <c>Consumer</c> and <c>Consumer:GROUP</c> for
    /// <see cref="ConsumerGroupOptions"/>. <c>Redis:NAME</c> overrides <c>Redis</c> for the deployment with that connection name.
    /// The host fails to start if a value is invalid, or if <c>Consumer:GROUP</c>, <c>Consumer:Health</c>,
    /// <c>Redis:DurableWriter</c> or <c>Redis:Health</c> has an unknown key. <see cref="SettingsExtensions"/> describes the values.
    /// </para>
    /// <para>
    /// To use several deployments, call this method once for each. From the second deployment on, the services are
    /// keyed services, with the connection name as the key. The names of their health checks end with the connection
    /// name, such as <c>jobs:other</c>. The settings of their groups are in <c>Consumer:other:GROUP</c>.
    /// </para>
    /// </remarks>
    /// <param name="builder">The host builder.</param>
    /// <param name="connectionName">
    /// The name of the connection string in <c>ConnectionStrings</c>. The host fails to start if the connection string
    /// is missing. A Redis Cluster is detected. The optional setting <c>NAME_ENDPOINTMAP</c> maps addresses that
    /// Sentinels report to addresses that this instance can reach: <c>10.0.0.10:6379=127.0.0.1:31001,...</c>. In this
    /// setting's name, use capital letters, and underscores instead of hyphens. The AppHost provides the setting if
    /// Redis runs in containers.
    /// </param>
    /// <param name="configureSettings">
    /// Turns off health checks, traces or metrics; null to use only the section <c>Redis</c>. The callback overrides
    /// that section. It runs after the host is built, when all sources of settings are known.
    /// </param>
    /// <param name="configureOptions">
    /// Changes the connection options, for example to sign in with a token; null for none. If Aspire's Redis client
    /// has the same servers, database and user, the options start as a copy of that client's options.
    /// </param>
    /// <returns>A builder that adds handlers and settings.</returns>
    /// <exception cref="NotSupportedException">The application was published with trimming or Native AOT.</exception>
    public static RedisCoordinationBuilder AddRedisCoordination(
        this IHostApplicationBuilder builder,
        string connectionName = "redis",
        Action<RedisCoordinationSettings>? configureSettings = null,
        Action<ConfigurationOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        var names = builder.Services.DeploymentNames();
        if (names.Contains(connectionName))
        {
            return builder.Services.AddRedisCoordinationCore(connectionName, configureOptions);
        }

        builder.Services.PostConfigure<RedisCoordinationOptions>(connectionName, BindDeployment);
        var redis = builder.Services.AddRedisCoordinationCore(connectionName, configureOptions);
        if (names.Count == 0)
        {
            IdempotentRequest.AddTo(redis);
            var pageCheck = new PageStartCheck();
            redis.Services.AddSingleton(pageCheck).AddSingleton<IStartupFilter>(pageCheck);
            builder.Services.AddSingleton(CreateHealthProbe);

            // It must be the outermost filter, because other middleware may save at the end of a request.
            builder.Services.Insert(0, ServiceDescriptor.Singleton<IStartupFilter, RequestObserver>());
        }

        if (DocumentGenerator.IsRunning)
        {
            // The application's own background services cannot reach Redis now. Their failure must not end the build.
            builder.Services.PostConfigure<HostOptions>(
                host => host.BackgroundServiceExceptionBehavior = BackgroundServiceExceptionBehavior.Ignore);
        }

        var id = builder.Services.IdOf(connectionName);
        BindOptions(builder.Services, id);

        // The application may still add a source of settings, such as a vault.
        var settings = new Lazy<RedisCoordinationSettings>(ReadSettings);
        AddTelemetry(builder.Services, settings);
        AddHealthChecks(builder.Services, id, settings);

        // An invalid value must stop the start, even if nothing has needed the settings by then.
        builder.Services.AddOptions<RedisCoordinationSettings>().Validate(_ => settings.Value is not null);
        return redis;

        RedisCoordinationSettings ReadSettings()
        {
            var read = new RedisCoordinationSettings();
            BindDeployment(read);
            configureSettings?.Invoke(read);
            return read;
        }

        void BindDeployment(object options)
        {
            KnownSettings.Bind(builder.Configuration, "Redis", options);
            KnownSettings.Bind(builder.Configuration, $"Redis:{connectionName}", options);
        }
    }

    private static HealthProbe CreateHealthProbe(IServiceProvider provider)
    {
        var runner = ActivatorUtilities.CreateInstance<HealthCheckRunner>(provider);
        return runner.RunAsync;
    }

    private static void BindOptions(IServiceCollection services, DeploymentId id)
    {
        services.TryAddEnumerable(
            ServiceDescriptor.Singleton<IPostConfigureOptions<ConsumerGroupOptions>, ConsumerSettings>());
        services.AddOptions<ConsumerHealthOptions>()
            .BindSettings("Consumer:Health")
            .Validate(limits => limits is { MaxLag: >= 0, MaxDeadLetters: null or >= 0 },
                "Consumer:Health:MaxLag and Consumer:Health:MaxDeadLetters must not be negative.")
            .ValidateOnStart();
        services.AddOptions<DurableWriterOptions>(id.OptionsName)
            .BindSettings("Redis:DurableWriter")
            .BindSettings($"Redis:{id.Name}:DurableWriter");
        services.AddOptions<ServerHealthOptions>(id.OptionsName)
            .BindSettings("Redis:Health")
            .BindSettings($"Redis:{id.Name}:Health");

        services.AddSingleton(id);
        services.TryAddSingleton<ConsumerSettings>();
        services.TryAddEnumerable(ServiceDescriptor.Singleton<IValidateOptions<RedisCoordinationSettings>, SettingsCheck>());
        services.AddOptions<RedisCoordinationSettings>().ValidateOnStart();
    }

    private static void AddHealthChecks(IServiceCollection services, DeploymentId id, Lazy<RedisCoordinationSettings> settings)
    {
        services.AddHealthChecks();
        services.Configure<HealthCheckServiceOptions>(health =>
        {
            if (!settings.Value.DisableHealthChecks)
            {
                DeploymentHealthCheck.AddTo(health.Registrations, id, settings.Value.StaysReadyWithoutRedis);
            }
        });
    }

    // This has no effect unless the application adds OpenTelemetry tracing and metrics.
    private static void AddTelemetry(IServiceCollection services, Lazy<RedisCoordinationSettings> settings)
    {
        services.ConfigureOpenTelemetryTracerProvider((_, tracing) =>
        {
            if (!settings.Value.DisableTracing)
            {
                tracing.AddSource(CoordinationDiagnostics.Name);
            }
        });
        services.ConfigureOpenTelemetryMeterProvider((_, metrics) =>
        {
            if (!settings.Value.DisableMetrics)
            {
                metrics.AddMeter(CoordinationDiagnostics.Name);
            }
        });
    }
}
