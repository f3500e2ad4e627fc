using System.Globalization;
using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Checks whether this service's consumer groups work, and keep up with their streams. The result is degraded at worst,
/// never unhealthy. A restart would not reduce a backlog, and the service can still respond to requests.
/// </summary>
internal sealed class ConsumerHealthCheck(
    RegionRole region,
    IConsumerGroups groups,
    ConsumerGroupService consumers,
    IOptions<ConsumerHealthOptions> options,
    TimeProvider clock)
    : IHealthCheck
{
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(2);

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context,
        CancellationToken cancellationToken = default)
    {
        if (region.IsStandby)
        {
            return HealthCheckResult.Healthy("This region is a standby, so its consumers read nothing.");
        }

        var data = new Dictionary<string, object>();
        List<string> problems = [.. consumers.Failures];
        using var timeout = new CancellationTokenSource(s_timeout, clock);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);

        // Ask for all groups at once. Otherwise, an outage would delay the response by one timeout for each group.
        var queries = consumers.Registrations
            .Select(own => groups.DescribeAsync(own.Stream, own.Group, deadline.Token))
            .ToList();
        foreach (var ((stream, group), query) in consumers.Registrations.Zip(queries))
        {
            try
            {
                var status = await query.ConfigureAwait(false);
                data[$"{group} of {stream}"] = Describe(status);
                problems.AddRange(FindProblems(stream, group, status));
            }
            catch (Exception e)
                when (e.IsRedisError() || (e is OperationCanceledException && !cancellationToken.IsCancellationRequested))
            {
                // The 'redis' health check reports the cause.
                problems.Add($"The state of group {group} of {stream} is unavailable.");
            }
        }

        return problems.Count == 0
            ? HealthCheckResult.Healthy(data: data)
            : HealthCheckResult.Degraded(string.Join(' ', problems), data: data);
    }

    private IEnumerable<string> FindProblems(string stream, string group, ConsumerGroupStatus? status)
    {
        if (status is { IsPaused: true })
        {
            yield return $"Group {group} of {stream} is paused.";
        }

        if (status?.Lag > options.Value.MaxLag)
        {
            yield return $"Group {group} of {stream} is {status.Lag} entries behind.";
        }

        if (status?.OldestPendingAge > options.Value.MaxPendingAge)
        {
            yield return $"Group {group} of {stream} has had a pending entry for {FormatSeconds(status.OldestPendingAge)}.";
        }

        if (status?.SilentFor > options.Value.MaxSilence)
        {
            yield return $"No consumer of group {group} of {stream} has read entries for {FormatSeconds(status.SilentFor)}.";
        }

        if (status?.DeadLetters > options.Value.MaxDeadLetters)
        {
            yield return $"{stream} has {status.DeadLetters} dead letters.";
        }
    }

    private static string Describe(ConsumerGroupStatus? status)
    {
        if (status is null)
        {
            return "the group does not exist yet";
        }

        var lag = status.Lag?.ToString(CultureInfo.InvariantCulture) ?? "unknown";
        return $"lag {lag}, pending {status.Pending}, oldest pending {FormatSeconds(status.OldestPendingAge)}, "
            + $"dead letters in the stream {status.DeadLetters}, consumers {status.Consumers}";
    }

    private static string FormatSeconds(TimeSpan? age) => age is null ? "none" : $"{age.Value.TotalSeconds:0} s";
}
