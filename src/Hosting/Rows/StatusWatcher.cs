using System.Collections.Concurrent;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using AspireRedis.Hosting.Health;
using AspireRedis.Hosting.Resources;
using AspireRedis.Regions;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting.Rows;

/// <summary>
/// Keeps the rows of a Redis resource up to date. It has its own connection, so the rows work while services are down.
/// </summary>
internal sealed class StatusWatcher(IDistributedApplicationBuilder application, IResourceWithConnectionString redis)
    : IResourceAnnotation
{
    private static readonly TimeSpan s_interval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(2);

    private readonly FailoverRow _failovers = new(redis.Name);
    private readonly LockRow _locks = new(redis.Name);
    private readonly SagaRow _sagas = new(application, redis.Name);

    // Aspire ignores the case of resource names.
    private readonly Dictionary<string, GroupRow> _groups = new(StringComparer.OrdinalIgnoreCase);
    private readonly ConcurrentDictionary<string, DeadLetterCounts> _deadLetters = new();
    private Task? _running;

    private RedisRegionsResource? Regions => (redis as RedisSentinelResource)?.Regions;

    /// <summary>Starts to watch. Further calls, after restarts of the resource, have no effect.</summary>
    public void Start(IServiceProvider services)
    {
        // Two regions share one set of rows, which shows the active region.
        if (Regions?.Standby == redis)
        {
            return;
        }

        var notifications = services.GetRequiredService<ResourceNotificationService>();
        var logger = services.GetRequiredService<ResourceLoggerService>().GetLogger(redis);
        var stopping = services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        _running ??= Loop.KeepRunningAsync(
            s_timeout,
            TimeProvider.System,
            () => WatchActiveRegionAsync(notifications, stopping),
            e => logger.LogWarning(e, "Could not update the rows for locks, consumer groups and failovers."),
            stopping);
    }

    private static async Task<ServiceProvider> ConnectAsync(IResourceWithConnectionString source, CancellationToken stopping)
    {
        var configuration = new ConfigurationBuilder().AddInMemoryCollection().Build();
        var connectionString = (source as RedisDeploymentResource)?.ConnectionStringOfAppHost ?? source.ConnectionStringExpression;
        configuration["ConnectionStrings:redis"] = await connectionString.GetValueAsync(stopping);
        var services = new ServiceCollection().AddSingleton<IConfiguration>(configuration);
        if (source is RedisSentinelResource { Regions: { } regions } deployment)
        {
            // Without this guard, the commands of the rows could write to a region that has no write permit.
            await regions.WaitForLayoutAsync(stopping);
            services.AddSingleton(_ => new RegionMonitor(regions.OptionsFor(regions.RegionOf(deployment), linked: false)));
        }

        var coordination = services.AddRedisCoordinationCore(configureOptions: options =>
        {
            if (source is RedisDeploymentResource { EndpointMap: { } map })
            {
                EndpointMap.Parse(map).ApplyTo(options);
            }
        });

        // Some commands of the rows commit, which needs a name.
        coordination.Configure(options => options.ApplicationName = "aspire-dashboard");
        return services.BuildServiceProvider();
    }

    private async Task WatchActiveRegionAsync(ResourceNotificationService notifications, CancellationToken stopping)
    {
        // The id of a container differs from its name.
        var parent = await notifications.WaitForResourceAsync(Regions?.Name ?? redis.Name, _ => true, stopping);
        var source = FindActiveRegion(notifications) ?? redis;
        await using var client = await ConnectAsync(source, stopping);
        while (source == (FindActiveRegion(notifications) ?? source))
        {
            await UpdateAsync(client.Deployment().Store, client.GetRequiredService<RedisBackend>(), stopping);
            var pageUrl = OperatorPageLink.Find(application.Resources, source);
            foreach (var row in AllRows())
            {
                await row.PublishAsync(notifications, parent.ResourceId, pageUrl);
            }

            await Task.Delay(s_interval, stopping);
        }

        _failovers.AddChangeOfRegion();
    }

    private RedisSentinelResource? FindActiveRegion(ResourceNotificationService notifications)
    {
        if (Regions is not { } regions || !notifications.TryGetCurrentState(regions.Name, out var state))
        {
            return null;
        }

        var active = state.Snapshot.Find(RegionProperty.Active);
        return Array.Find([regions.Active, regions.Standby], deployment => regions.RegionOf(deployment).Equals(active));
    }

    private List<StatusRow> AllRows() => [_failovers, _locks, _sagas, .. _groups.Values];

    private async Task UpdateAsync(RedisStore store, RedisBackend backend, CancellationToken stopping)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        timeout.CancelAfter(s_timeout);
        var outdated = AllRows();
        try
        {
            await _failovers.UpdateAsync(backend.Deployment, timeout.Token);
            outdated.Remove(_failovers);

            var reports = await backend.Instances.ReadAllAsync(timeout.Token);
            _locks.Update(reports);
            outdated.Remove(_locks);

            await _sagas.UpdateAsync(store, reports, timeout.Token);
            await UpdateGroupsAsync(store, backend, reports, timeout.Token);
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            var reason = timeout.IsCancellationRequested ? "Redis does not answer" : e.Message;
            outdated.ForEach(row => row.ShowFailure(reason));
        }
    }

    private async Task UpdateGroupsAsync(RedisStore store, RedisBackend backend, List<InstanceReport> reports, CancellationToken token)
    {
        var streams = reports
            .OrderByDescending(report => report.At)
            .SelectMany(report => report.Streams)
            .Select(stream => stream.ToStream());
        var events = store.Events.With(streams);
        var groups = backend.CreateConsumerGroups(events);
        var deadLetters = backend.CreateDeadLetters(events);
        var readings = await Task.WhenAll(events.Streams.Select(stream => backend.GroupMonitor.SampleAsync(stream, token)));
        var withGroups = readings.Where(ofStream => ofStream.Count > 0);
        await Task.WhenAll(withGroups.Select(ofStream => CountDeadLettersAsync(ofStream, deadLetters, token)));

        var statuses = readings
            .SelectMany(ofStream => ofStream)
            .Select(status => status with { Consumers = InstanceReports.CountConsumersIn(reports, new(status.Stream, status.Group)) });
        var byName = statuses.ToLookup(status => status.Group, _groups.Comparer);
        foreach (var group in byName.Where(group => !_groups.ContainsKey(group.Key)))
        {
            _groups[group.Key] = new GroupRow(application, redis.Name, group.Key);
        }

        var reported = reports
            .SelectMany(report => report.ListFindings())
            .ToLookup(finding => finding.Parameters.GetValueOrDefault("group") ?? "", _groups.Comparer);
        foreach (var (name, row) in _groups)
        {
            await row.UpdateAsync([.. byName[name]], reported[name], _deadLetters, groups, deadLetters, token);
        }
    }

    private async Task CountDeadLettersAsync(IReadOnlyList<ConsumerGroupStatus> ofStream, DeadLetterStore store, CancellationToken token)
    {
        var stream = ofStream[0].Stream;
        var total = ofStream.Max(status => status.DeadLetters);
        if (_deadLetters.TryGetValue(stream, out var known) && known.IsCurrent(total))
        {
            return;
        }

        _deadLetters[stream] = await DeadLetterCounts.ReadAsync(store, stream, total, token);
    }
}
