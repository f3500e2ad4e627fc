using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reads the reports of all instances, the only record of which ones are running. Safe for concurrent use.</summary>
internal sealed class InstanceReports(RedisDeployment deployment)
{
    public static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(20);

    private static readonly TimeSpan s_refreshInterval = TimeSpan.FromMilliseconds(500);

    private readonly Lock _lock = new();
    private volatile List<InstanceReport> _latest = [];
    private Task _refresh = Task.CompletedTask;
    private long _refreshedAt;

    /// <summary>Returns the number of running instances of a group.</summary>
    /// <remarks>If the reports are unavailable, the last ones count, because the group may be on a shard that works.</remarks>
    public async Task<int> CountConsumersAsync(ConsumerGroupRegistration group, CancellationToken cancellationToken)
    {
        lock (_lock)
        {
            // Pages and health checks ask for many groups at once.
            if (_refresh.IsCompleted && Stopwatch.GetElapsedTime(_refreshedAt) > s_refreshInterval)
            {
                _refreshedAt = Stopwatch.GetTimestamp();
                _refresh = ReadAllAsync(CancellationToken.None).Observed();
            }
        }

        await _refresh.WaitAsync(s_refreshInterval, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return _latest.Count(report => report.IsRunning && report.Groups.Contains(group));
    }

    public async Task<List<InstanceReport>> ReadAllAsync(CancellationToken cancellationToken)
    {
        var reports = await deployment.RunAsync(UserKeys.Reporters, ReadAsync, repeatable: true, cancellationToken)
            .ConfigureAwait(false);

        // Ages are measured from the newest report, not from the current time. Otherwise, all instances would seem to
        // have stopped while Redis refuses writes.
        var oldest = reports.Max(report => report.At) - MaxAge;
        _latest = reports.ConvertAll(report => report with { IsRunning = report.IsRunning && report.At > oldest });
        return [.. _latest];
    }

    /// <summary>Deletes the reports of a service's instances that are not running, and returns their number.</summary>
    public async Task<long> ForgetAsync(string service, CancellationToken cancellationToken)
    {
        var reports = await ReadAllAsync(cancellationToken).ConfigureAwait(false);
        var stopped = reports.Where(report => report.Service == service && !report.IsRunning);
        long deleted = 0;
        foreach (var report in stopped)
        {
            deleted += await deployment.RunAsync(
                report.Key,
                database => database.HashDeleteAsync(report.Key, [report.Id]),
                repeatable: true,
                cancellationToken).ConfigureAwait(false);
        }

        return deleted;
    }

    private static async Task<List<InstanceReport>> ReadAsync(IDatabase database)
    {
        var users = await database.SetMembersAsync(UserKeys.Reporters, CommandFlags.DemandMaster).ConfigureAwait(false);
        List<InstanceReport> reports = [];
        foreach (var key in users.Select(user => new UserKeys(user!).Reports))
        {
            var values = await database.HashValuesAsync(key, CommandFlags.DemandMaster).ConfigureAwait(false);
            reports.AddRange(values.Select(value => Parse(key, value)).OfType<InstanceReport>());
        }

        // A report from the future would make the instances of all other services seem to have stopped.
        var time = await database.ExecuteAsync("TIME", [], CommandFlags.DemandMaster).ConfigureAwait(false);
        var now = DateTimeOffset.FromUnixTimeSeconds((long)time[0] + 1);
        return reports.ConvertAll(report => report.At > now ? report with { At = now } : report);
    }

    /// <summary>Parses a stored report: the server's time in Unix milliseconds, a space, and the report as JSON.</summary>
    /// <remarks>After an interruption, a comma and a second time follow the first.</remarks>
    /// <returns>null for a report that this version cannot read, so that it does not hide the others.</returns>
    private static InstanceReport? Parse(string key, RedisValue value)
    {
        try
        {
            var parts = value.ToString().Split(' ', 2);
            var times = parts[0].Split(',');
            var at = DateTimeOffset.FromUnixTimeMilliseconds(long.Parse(times[0], CultureInfo.InvariantCulture));
            var report = JsonSerializer.Deserialize(parts[^1], ReportJson.Default.InstanceReport);
            return report is null ? null : report with { At = at, Key = key, HasJustResumed = times.Length > 1 };
        }
        catch (Exception e) when (e is JsonException or FormatException or OverflowException or ArgumentException)
        {
            return null;
        }
    }
}
