using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Checks whether this service's consumer groups and channel handlers work, and keep up. The result is degraded at worst,
/// never unhealthy. A restart would not reduce a backlog, and the service can still respond to requests.
/// </summary>
internal sealed class ConsumerHealthCheck(DeploymentRoot root, ConsumerHealthOptions options)
{
    private readonly FindingLimits _limits = new(options.MaxLag, options.MaxPendingAge, options.MaxSilence, options.MaxDeadLetters);

    public async Task<HealthCheckResult> CheckAsync(CancellationToken deadline)
    {
        var queries = root.Consumers.Registrations
            .GroupBy(own => own.Stream, own => own.Group)
            .Select(groups => ExamineAsync(groups.Key, [.. groups], deadline));
        var ofGroups = await Task.WhenAll(queries).ConfigureAwait(false);
        return HealthResults.Of(
        [
            .. root.Consumers.Findings,
            .. FindStuckChannels(),
            .. root.GroupWatcher.Findings,
            .. root.GroupWatcher.Unhandled.SelectMany(ExamineDeadLetters),
            .. root.Maintenance?.Findings ?? [],
            .. ofGroups.SelectMany(findings => findings),
        ]);
    }

    private IEnumerable<Finding> FindStuckChannels()
    {
        var now = root.Clock.GetUtcNow();
        return root.Types.Channels.All
            .Where(channel => channel.BusySince.Values.Any(since => now - since > options.MaxSilence))
            .Select(channel => new Finding(
                FindingSeverity.Warning,
                "Failing",
                $"channel:{channel.Name}",
                $"A handler of channel {channel.Name} is stuck, or cannot subscribe."));
    }

    private async Task<IEnumerable<Finding>> ExamineAsync(string stream, string[] groups, CancellationToken deadline)
    {
        try
        {
            var statuses = await root.Backend.SampleGroupsAsync(root.Types.Events.StreamOf(stream), groups, deadline).ConfigureAwait(false);
            return statuses.SelectMany(Examine);
        }
        catch (OperationCanceledException)
        {
            return [ServiceFindings.Outage];
        }
        catch (Exception e) when (e.IsRedisError())
        {
            // The message of Redis may contain confidential details.
            var finding = ServiceFindings.OfFailedWork($"unreadable:stream:{stream}", $"The groups of {stream} cannot be read.", e);
            return [finding with { Error = null }];
        }
    }

    // A sample does not count the instances, but this is one of them.
    private IEnumerable<Finding> Examine(ConsumerGroupStatus status)
        => [.. GroupFindings.OfEvents(status, _limits), .. ExamineDeadLetters(status)];

    private IEnumerable<Finding> ExamineDeadLetters(ConsumerGroupStatus status)
        => StreamFindings.OfDeadLetters(status.Stream, status.DeadLetters, _limits);
}
