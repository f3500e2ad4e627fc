using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Checks whether this service's consumer groups and channel handlers work, and keep up. The result is degraded at worst,
/// never unhealthy. A restart would not reduce a backlog, and the service can still respond to requests.
/// </summary>
internal sealed class ConsumerHealthCheck(DeploymentRoot root, ConsumerHealthOptions options)
{
    public async Task<HealthCheckResult> CheckAsync(CancellationToken deadline)
    {
        var queries = root.Consumers.Registrations.Select(own => FindProblemsAsync(own.Stream, own.Group, deadline));
        var found = await Task.WhenAll(queries).ConfigureAwait(false);
        var problems = found.SelectMany(ofGroup => ofGroup);
        var forgottenGroups = root.Maintenance?.Problems ?? [];
        return DeploymentHealthCheck.ResultOf(
            [.. root.Consumers.Failures, .. root.GroupWatcher.Problems, .. problems, .. forgottenGroups, .. FindStuckChannels()]);
    }

    private IEnumerable<string> FindStuckChannels()
    {
        var now = root.Clock.GetUtcNow();
        return root.Types.Channels.All
            .Where(channel => channel.BusySince.Values.Any(since => now - since > options.MaxSilence))
            .Select(channel => $"A handler of channel {channel.Name} is stuck, or cannot subscribe.");
    }

    private async Task<IEnumerable<string>> FindProblemsAsync(string stream, string group, CancellationToken deadline)
    {
        try
        {
            var status = await root.Backend.SampleGroupAsync(root.Types.Events.StreamOf(stream), group, deadline).ConfigureAwait(false);
            return FindProblems(stream, group, status);
        }
        catch (OperationCanceledException)
        {
            return [HealthProblem.Outage];
        }
        catch (Exception e) when (e.IsRedisError())
        {
            return [HealthProblem.Of(e, $"The state of group {group} of {stream} is unavailable.")];
        }
    }

    private IEnumerable<string> FindProblems(string stream, string group, ConsumerGroupStatus? status)
    {
        if (status is { IsPaused: true })
        {
            yield return $"Group {group} of {stream} is paused.";
        }

        if (status?.Lag > options.MaxLag)
        {
            yield return $"Group {group} of {stream} is {status.Lag} entries behind.";
        }

        if (status?.OldestPendingAge > options.MaxPendingAge)
        {
            yield return $"Group {group} of {stream} has had a pending entry for {status.OldestPendingAge.Value.TotalSeconds:0} s.";
        }

        if (status?.SilentFor > options.MaxSilence)
        {
            yield return $"No consumer of group {group} of {stream} has read entries for {status.SilentFor.Value.TotalSeconds:0} s.";
        }

        if (status?.LostEntries > 0)
        {
            yield return $"At least {status.LostEntries} entries of {stream} were deleted before group {group} had handled them.";
        }

        if (status?.DeadLetters > options.MaxDeadLetters)
        {
            yield return $"{stream} has {status.DeadLetters} dead letters.";
        }
    }
}
