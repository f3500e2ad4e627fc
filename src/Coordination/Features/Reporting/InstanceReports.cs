using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reads the reports of all instances, the only record of which ones are running. Safe for concurrent use.</summary>
internal sealed class InstanceReports(RedisDeployment deployment)
{
    /// <summary>The time after which an instance without a new report counts as stopped.</summary>
    public static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(20);

    /// <summary>The longest normal gap between two reports: an interval of 5 s, 5 s for health checks, and 1 s of margin.</summary>
    public static readonly TimeSpan MaxGap = TimeSpan.FromSeconds(11);

    /// <summary>The time for which the report of a replaced instance stays, so that repeated crashes are noticed.</summary>
    public static readonly TimeSpan KeptFor = TimeSpan.FromMinutes(2);

    private static readonly TimeSpan s_refreshInterval = TimeSpan.FromMilliseconds(500);

    private readonly Lock _lock = new();
    private volatile List<InstanceReport> _latest = [];
    private Task _refresh = Task.CompletedTask;
    private long _refreshedAt;

    /// <summary>Gets the text with which the id of this instance's report begins.</summary>
    public string OwnIdPrefix { get; } = Guid.NewGuid().ToString("N");

    /// <summary>Returns the running instances; null if the list may be incomplete.</summary>
    public async Task<List<InstanceReport>?> ListRunningAsync(CancellationToken cancellationToken)
    {
        var reports = await ReadAllAsync(cancellationToken).ConfigureAwait(false);
        return IsComplete(reports) ? reports.FindAll(report => report.IsRunning) : null;
    }

    /// <summary>Returns true if each running instance has a current report.</summary>
    /// <remarks>
    /// After an outage or a data loss, the report of a running instance can be stale or missing. The list is therefore trusted
    /// only if this instance's own reports are uninterrupted, which shows that the others have had time to report too.
    /// </remarks>
    public bool IsComplete(List<InstanceReport> reports)
    {
        var own = reports.Find(report => report.Id.StartsWith(OwnIdPrefix, StringComparison.Ordinal));
        return own is { IsUninterrupted: true };
    }

    /// <summary>Returns the number of running instances of a group.</summary>
    /// <remarks>If the reports are unavailable, the last ones count, because the group may be on a shard that works.</remarks>
    public async Task<int> CountConsumersAsync(ConsumerGroupRegistration group, CancellationToken cancellationToken)
    {
        var reports = await ReadRecentAsync(cancellationToken).ConfigureAwait(false);
        return CountConsumersIn(reports, group);
    }

    public static int CountConsumersIn(IEnumerable<InstanceReport> reports, ConsumerGroupRegistration group)
        => reports.Count(report => report.IsRunning && report.Groups.Contains(group));

    /// <inheritdoc cref="WaiterCounter"/>
    public async Task<long> CountWaitersAsync(string resource, CancellationToken cancellationToken)
    {
        var reports = await ReadRecentAsync(cancellationToken).ConfigureAwait(false);
        var ofOthers = ContentionIn(reports.Where(report => report.Process != RecordWriter.ThisProcess));
        var id = WaiterCount.IdOf(resource);
        return ofOthers.Concat(WaiterCount.ReadAll()).Sum(contention => contention.Queues.GetValueOrDefault(id));
    }

    /// <summary>Returns the waiters that running instances have reported.</summary>
    public static IEnumerable<LockContention> ContentionIn(IEnumerable<InstanceReport> reports)
    {
        // If the only instance has crashed, its report still seems to be the newest one.
        var oldest = DateTimeOffset.UtcNow - MaxAge;
        return reports
            .Where(report => report.IsRunning && report.At > oldest)
            .OrderByDescending(report => report.At)
            .DistinctBy(report => report.Process)
            .SelectMany(report => report.Locks ?? []);
    }

    public async Task<List<InstanceReport>> ReadAllAsync(CancellationToken cancellationToken)
    {
        var reports = await deployment.RunAsync(UserKeys.Reporters, ReadAsync, repeatable: true, cancellationToken)
            .ConfigureAwait(false);

        // Ages are measured from the newest report, not from the current time. Otherwise, all instances would seem to
        // have stopped while Redis refuses writes.
        var oldest = reports.Max(report => report.At) - MaxAge;
        _latest = reports.ConvertAll(report => report with
        {
            IsRunning = report.IsRunning && report.At > oldest,
            HasCrashedEarly = report.IsRunning && report.At <= oldest && report.At > oldest - KeptFor && report.Uptime < MaxAge,
        });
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

    private async Task<List<InstanceReport>> ReadRecentAsync(CancellationToken cancellationToken)
    {
        lock (_lock)
        {
            // Pages and health checks ask for many groups and leases at once.
            if (_refresh.IsCompleted && Stopwatch.GetElapsedTime(_refreshedAt) > s_refreshInterval)
            {
                _refreshedAt = Stopwatch.GetTimestamp();
                _refresh = ReadAllAsync(CancellationToken.None).Observed();
            }
        }

        await _refresh.WaitAsync(s_refreshInterval, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return _latest;
    }

    private static async Task<List<InstanceReport>> ReadAsync(IDatabase database)
    {
        var users = await database.SetMembersAsync(UserKeys.Reporters, CommandFlags.DemandMaster).ConfigureAwait(false);
        List<(string Key, RedisValue Value)> stored = [];
        foreach (var key in users.Select(user => new UserKeys(user!).Reports))
        {
            var values = await database.HashValuesAsync(key, CommandFlags.DemandMaster).ConfigureAwait(false);
            stored.AddRange(values.Select(value => (key, value)));
        }

        // Read the time last, so that a stall between the commands cannot make a report seem recent.
        var now = await ServerClock.ReadAsync(database).ConfigureAwait(false);
        return [.. stored.Select(entry => Parse(entry.Key, entry.Value, now)).OfType<InstanceReport>()];
    }

    /// <summary>Parses a stored report, which has the form <c>AT,SINCE JSON</c>.</summary>
    /// <remarks>Both times are Unix milliseconds by the server's clock. SINCE is the first report after the last interruption.</remarks>
    /// <returns>null for a report that this version cannot read, so that it does not hide the others.</returns>
    private static InstanceReport? Parse(string key, RedisValue value, DateTimeOffset now)
    {
        try
        {
            var parts = value.ToString().Split(' ', 2);
            var times = Array.ConvertAll(
                parts[0].Split(','),
                time => DateTimeOffset.FromUnixTimeMilliseconds(long.Parse(time, CultureInfo.InvariantCulture)));

            // Ages are measured from the newest report, so a time in the future would make all other reports seem stale.
            var at = times[0] > now ? now : times[0];
            var since = times[^1];
            var isUninterrupted = at - since >= MaxAge && now - at <= MaxGap;
            var report = JsonSerializer.Deserialize(parts[^1], ReportJson.Default.InstanceReport);
            if (report is null || !report.IsWellFormed())
            {
                return null;
            }

            return report with { At = at, Key = key, IsRecent = now - at < MaxAge, IsUninterrupted = isUninterrupted };
        }
        catch (Exception e) when (e is JsonException or FormatException or OverflowException or ArgumentException)
        {
            return null;
        }
    }
}
