using System.Globalization;
using AspireRedis.Coordination;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Warns of problems that can soon affect a primary, such as low memory, low disk space or missing replicas. The result is unhealthy
/// only if the library cannot work with a server at all. If Redis fails, the health check <c>redis</c> reports it. This check sends no
/// commands, but uses the latest readings from <see cref="ServerMonitor"/>.
/// </summary>
internal sealed class ServerHealthCheck(
    RedisDeployment deployment, ServerReadings readings, IOptions<ServerHealthOptions> options, TimeProvider clock) : IHealthCheck
{
    // The monitor queries the servers every 5 s, so an older reading means that several queries have failed.
    private static readonly TimeSpan s_old = TimeSpan.FromSeconds(30);

    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        if (deployment.IsStandby)
        {
            return Task.FromResult(HealthCheckResult.Healthy("This region is a standby; the active region monitors its servers."));
        }
        var servers = readings.OrderBy(r => r.Key).Select(r => r.Value).ToList();
        var data = servers.DistinctBy(s => s.Node).ToDictionary(s => s.Node, s => (object)Describe(s));
        if (servers.Find(s => s.UnsupportedReason is not null) is { } unsupported)
        {
            var description = $"{unsupported.Node} is not supported. {unsupported.UnsupportedReason}";
            return Task.FromResult(HealthCheckResult.Unhealthy(description, data: data));
        }
        var problems = servers.SelectMany(s => ProblemsOf(s).Select(problem => $"{s.Node} {problem}.")).ToList();
        return Task.FromResult(servers.Count == 0 ? HealthCheckResult.Healthy("No primary has been checked yet.")
            : problems.Count == 0 ? HealthCheckResult.Healthy(data: data)
            : HealthCheckResult.Degraded(string.Join(' ', problems), data: data));
    }

    private IEnumerable<string> ProblemsOf(ServerReading reading)
    {
        var (limits, now) = (options.Value, clock.GetUtcNow());
        if (now - reading.At > s_old)
        {
            yield return string.Create(CultureInfo.InvariantCulture,
                $"has not reported its state for {(now - reading.At).TotalSeconds:0} s");
            yield break;
        }
        if (reading.LacksAppendOnlyFile && limits.RequireAppendOnlyFile)
        {
            yield return "has no append-only file, so a crash can lose committed data: set appendonly to yes";
        }
        if (reading.EvictionPolicy is { } policy)
        {
            yield return $"can delete locks when its memory is full: change its maxmemory-policy from {policy} to noeviction";
        }
        if (reading.MaxMemory > 0 && reading.Memory > limits.MaxMemory * reading.MaxMemory)
        {
            yield return $"uses {Size(reading.Memory)} of {Size(reading.MaxMemory)} of memory";
        }
        if (now - reading.LastEviction < limits.RemindFor)
        {
            yield return "deletes keys because its memory is full";
        }
        if (now - reading.LastRejection < limits.RemindFor)
        {
            yield return "rejects connections";
        }
        if (reading.FailedWrites.Count > 0)
        {
            yield return $"cannot write to its disk ({string.Join(", ", reading.FailedWrites)})";
        }
        if (reading.FreeDisk is { } free && free < Math.Max(limits.MinFreeDisk, 2 * reading.Memory))
        {
            yield return $"has {Size(free)} left on its disk";
        }
        if (reading.Replication.InSync.Count < (limits.MinReplicas ?? reading.MostReplicas))
        {
            yield return string.Create(CultureInfo.InvariantCulture,
                $"has {reading.Replication.InSync.Count} of {limits.MinReplicas ?? reading.MostReplicas} replicas");
        }
        if (reading.Replication.Lag > limits.MaxReplicaLag)
        {
            yield return string.Create(CultureInfo.InvariantCulture,
                $"has a replica that has not acknowledged any data for {reading.Replication.Lag.TotalSeconds:0} s "
                + $"and is {reading.Replication.LagBytes} bytes behind");
        }
    }

    private static string Describe(ServerReading reading)
        => $"memory {Size(reading.Memory)}" + (reading.MaxMemory > 0 ? $" of {Size(reading.MaxMemory)}" : "")
            + string.Create(CultureInfo.InvariantCulture, $", replicas {reading.Replication.InSync.Count}")
            + (reading.FreeDisk is { } free ? $", disk {Size(free)} free" : "");

    private static string Size(long bytes) => string.Create(CultureInfo.InvariantCulture, $"{bytes / (1024.0 * 1024):0.0} MB");
}
