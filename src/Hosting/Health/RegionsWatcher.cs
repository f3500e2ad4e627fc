using System.Globalization;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Regions;
using AspireRedis.Hosting.Resources;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting.Health;

/// <summary>Updates the state of the regions on the dashboard once a second, and checks their health.</summary>
internal sealed class RegionsWatcher(RedisRegionsResource regions)
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);

    private volatile RegionStatus? _status;
    private volatile string? _trouble = "The regions have not started yet.";

    public async Task InitializeAsync(InitializeResourceEvent @event, CancellationToken cancellationToken)
    {
        var lifetime = @event.Services.GetRequiredService<IHostApplicationLifetime>();
        lifetime.ApplicationStopped.Register(() => regions.Link.DisposeAsync().AsTask().GetAwaiter().GetResult());
        await @event.Eventing.PublishAsync(new BeforeResourceStartedEvent(regions, @event.Services), cancellationToken);
        await @event.Notifications.PublishUpdateAsync(regions, s => s with { StartTimeStamp = DateTime.UtcNow });
        _ = RunAsync(@event.Notifications, @event.Logger, lifetime.ApplicationStopping);
    }

    /// <summary>Returns the reason why the regions are unhealthy; null if they are healthy.</summary>
    public Task<string?> MissingAsync(CancellationToken cancellationToken) => Task.FromResult(_trouble ?? _status?.Missing);

    /// <summary>
    /// Returns true if a lost region is available again. The servers in such a region do not replicate from a primary. In contrast, a
    /// standby whose link is cut still tries to replicate from the active region.
    /// </summary>
    internal static bool CanFailBack(RegionStatus status)
        => status.LeaseHolder is not null
            && status.Regions.Any(r => r is { IsActive: false, IsInSync: false, Head: not null, SilentFor: null });

    private async Task RunAsync(ResourceNotificationService notifications, ILogger logger, CancellationToken stopping)
    {
        try
        {
            await Task.WhenAll(regions.Active.PreparedAsync(stopping), regions.Standby.PreparedAsync(stopping),
                regions.Witnesses.PreparedAsync(stopping));
            // Bypasses the simulated link, so that the dashboard shows both regions even while the link is cut.
            await using var looking = new RegionOperator(regions.OptionsFor(regions.ActiveRegion, linked: false));
            using var timer = new PeriodicTimer(s_interval);
            while (await timer.WaitForNextTickAsync(stopping))
            {
                try
                {
                    var status = await looking.StatusAsync(stopping);
                    if (_status is { ActiveRegion: { } former } && status.ActiveRegion != former)
                    {
                        logger.LogInformation("{Region} replaced {Former} as the active region (epoch {Epoch}).",
                            status.ActiveRegion, former, status.Epoch);
                    }
                    (_status, _trouble) = (status, null);
                    await ShowAsync(notifications, status);
                }
                catch (RegionException e)
                {
                    _trouble = e.Message;
                    await PublishAsync(notifications, [], e.Message);
                }
                catch (Exception e) when (e is not OperationCanceledException)
                {
                    _trouble = e.Message;
                    logger.LogWarning(e, "The state of the regions could not be updated on the dashboard.");
                }
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // The application is stopping.
        }
        catch (Exception e)
        {
            _trouble = e.Message;
            logger.LogError(e, "The regions cannot be monitored.");
            await notifications.PublishUpdateAsync(regions, s => s with { State = KnownResourceStates.FailedToStart });
        }
    }

    private Task ShowAsync(ResourceNotificationService notifications, RegionStatus status)
    {
        var standby = status.Regions.FirstOrDefault(r => !r.IsActive);
        return PublishAsync(notifications,
        [
            ShownProperty.Highlighted(RegionProperty.Active, "Active region", status.ActiveRegion ?? "none"),
            ShownProperty.Highlighted(RegionProperty.Holder, "May accept writes", status.LeaseHolder ?? "none"),
            ShownProperty.Highlighted("redis.region.epoch", "Epoch", status.Epoch),
            ShownProperty.Highlighted(RegionProperty.Standby, "Standby", standby is null ? "none"
                : standby.IsInSync ? $"{standby.Name}, in sync" : $"{standby.Name}, not in sync"),
            ShownProperty.Highlighted("redis.region.lag", "Lag", standby?.LagBytes is { } bytes
                ? string.Create(CultureInfo.InvariantCulture, $"{bytes} bytes, last data {standby.SilentFor?.TotalSeconds ?? 0:0} s ago")
                : "unknown"),
            ShownProperty.Highlighted("redis.region.witnesses", "Witnesses",
                string.Create(CultureInfo.InvariantCulture, $"{status.WitnessesReady} of {status.Witnesses}")),
            ShownProperty.Flag(RegionProperty.LinkCut, "Link cut", regions.Link.IsCut),
            ShownProperty.Flag(RegionProperty.CanSwitch, "Can switch", status.LeaseHolder is not null && standby is { IsInSync: true }),
            ShownProperty.Flag(RegionProperty.CanFailBack, "Can fail back", CanFailBack(status)),
        ], status.LeaseHolder is null ? "No active region" : null);
    }

    private Task PublishAsync(ResourceNotificationService notifications, ResourcePropertySnapshot[] properties, string? outage)
        => notifications.PublishUpdateAsync(regions, snapshot => snapshot.With(properties).WithOutage(outage));
}

/// <summary>The names of the properties that enable or disable commands.</summary>
internal static class RegionProperty
{
    public const string Active = "redis.region.active";
    public const string Holder = "redis.region.holder";
    public const string Standby = "redis.region.standby";
    public const string CanSwitch = "redis.region.can_switch";
    public const string CanFailBack = "redis.region.can_fail_back";
    public const string LinkCut = "redis.region.link_cut";
}
