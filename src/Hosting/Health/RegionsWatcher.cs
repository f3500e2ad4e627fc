using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;
using AspireRedis.Regions;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting.Health;

/// <summary>Updates the state of the regions on the dashboard once a second, and checks their health.</summary>
internal sealed class RegionsWatcher(RedisRegionsResource regions)
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);

    private volatile string? _problem = "The regions have not started yet.";

    public async Task InitializeAsync(InitializeResourceEvent @event, CancellationToken cancellationToken)
    {
        var lifetime = @event.Services.GetRequiredService<IHostApplicationLifetime>();
        await @event.Eventing.PublishAsync(new BeforeResourceStartedEvent(regions, @event.Services), cancellationToken);
        await @event.Notifications.PublishUpdateAsync(regions, s => s with { StartTimeStamp = DateTime.UtcNow });
        _ = RunAsync(@event.Notifications, @event.Logger, lifetime.ApplicationStopping);
    }

    /// <summary>Returns the reason why the regions are unhealthy; null if they are healthy.</summary>
    public Task<string?> FindProblemAsync(CancellationToken cancellationToken)
        => Task.FromResult(_problem);

    /// <summary>
    /// Returns true if a lost region is available again. Such a region has no data of the active one, unlike a standby
    /// whose link is cut.
    /// </summary>
    internal static bool CanFailBack(RegionStatus status)
        => status.LeaseHolder is not null
            && status.Regions.Any(r => r is { IsActive: false, IsInSync: false, Head: not null, Lag: null });

    private async Task RunAsync(ResourceNotificationService notifications, ILogger logger, CancellationToken stopping)
    {
        try
        {
            await regions.WaitForLayoutAsync(stopping);

            // Bypasses the simulated link, so that the dashboard shows both regions even while the link is cut.
            var options = regions.OptionsFor(regions.ActiveRegion, linked: false);
            await using var regionOperator = new RegionOperator(options);
            using var timer = new PeriodicTimer(s_interval);
            while (await timer.WaitForNextTickAsync(stopping))
            {
                var shown = await ReadAsync(regionOperator, stopping);
                await notifications.PublishUpdateAsync(regions, shown.ApplyTo);
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // The application is stopping.
        }
        catch (Exception e)
        {
            _problem = e.Message;
            logger.LogError(e, "The regions cannot be monitored.");
            await notifications.PublishUpdateAsync(regions, s => s with { State = KnownResourceStates.FailedToStart });
        }
    }

    private async Task<DeploymentStatus> ReadAsync(RegionOperator regionOperator, CancellationToken stopping)
    {
        try
        {
            var status = await regionOperator.StatusAsync(stopping);
            _problem = status.Problem;
            return Describe(status);
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            _problem = e.Message;
            return new DeploymentStatus(e.Message);
        }
    }

    private DeploymentStatus Describe(RegionStatus status)
    {
        var standby = status.Standby;
        var sync = standby.IsInSync ? "in sync" : "not in sync";
        var canSwitch = status.LeaseHolder is not null && standby.IsInSync;

        var shown = new DeploymentStatus(status.LeaseHolder is null ? "No active region" : null);
        var summary = $"active: {status.ActiveRegion ?? "none"}, standby: {standby.Name}, {sync}";
        shown.Properties.Add(new(CustomResourceKnownProperties.Source, summary));
        shown.Show(RegionProperty.Active, "Active region", status.ActiveRegion ?? "none");
        shown.Show(RegionProperty.Holder, "May accept writes", status.LeaseHolder ?? "none");
        shown.Show("redis.region.epoch", "Epoch", status.Epoch);
        shown.Show(RegionProperty.Standby, "Standby", $"{standby.Name}, {sync}");
        shown.Show("redis.region.lag", "Lag", DashboardProperty.DescribeLag(standby.LagBytes, standby.Lag));
        shown.Show("redis.region.witnesses", "Witnesses", $"{status.WitnessesReady} of {status.Witnesses}");
        shown.Properties.Add(RegionProperty.LinkCutFlag(regions.Link.IsCut));
        shown.Properties.Add(DashboardProperty.Flag(RegionProperty.CanSwitch, "Can switch", canSwitch));
        shown.Properties.Add(DashboardProperty.Flag(RegionProperty.CanFailBack, "Can fail back", CanFailBack(status)));
        return shown;
    }
}
