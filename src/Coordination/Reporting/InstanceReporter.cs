using System.Globalization;
using System.Text.Json;
using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Stores the report of this instance in Redis every five seconds, and reads the reports of all instances.
/// </summary>
internal sealed class InstanceReporter(
    RedisDeployment deployment,
    EventTypes events,
    ConsumerGroupService consumers,
    JobStore jobs,
    JobAlarms alarms,
    TimeProvider clock,
    IHostEnvironment? host = null,
    HealthProbe? probe = null) : BackgroundService
{
    public const string Key = "redis:instances";

    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_maxReportAge = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan s_lastReportTimeout = TimeSpan.FromSeconds(1);
    private static readonly RedisScript s_reportScript
        = RedisScript.Load<InstanceReporter>("report-instance", repeatable: true);

    private readonly string _service = host?.ApplicationName ?? AppDomain.CurrentDomain.FriendlyName;
    private readonly Guid _instance = Guid.NewGuid();
    private volatile IReadOnlyList<FailedCheck> _failedChecks = [];
    private volatile string? _failure;

    /// <summary>Gets the reason why the last report was not stored; null if it was stored.</summary>
    public string? Failure => _failure;

    public InstanceReport Describe()
    {
        var streamReports = events.Streams.Select(stream => new StreamReport(stream.Name, stream.Layout.Partitions));
        var jobReports = jobs.Jobs.Select(
            job => new JobReport(job.Name, job.Options.OverdueAfter, job.Options.FreesMemory));
        return new InstanceReport(
            Id: $"{_instance:N}{_service}",
            Service: _service,
            Process: $"{Environment.MachineName}-{Environment.ProcessId}",
            IsRunning: true,
            Streams: [.. streamReports],
            Groups: consumers.Registrations,
            Jobs: [.. jobReports],
            FailedChecks: _failedChecks);
    }

    /// <summary>Runs the health checks, and stores the report.</summary>
    public async Task ReportAsync(CancellationToken cancellationToken)
    {
        _failedChecks = await RunChecksAsync(cancellationToken).ConfigureAwait(false);
        await StoreAsync(Describe(), cancellationToken).ConfigureAwait(false);
        _failure = null;
    }

    public async Task<List<InstanceReport>> ReadAllAsync(CancellationToken cancellationToken)
    {
        var values = await deployment.RunAsync(
            Key,
            database => database.HashValuesAsync(Key, CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
        var reports = values.Select(Parse).OfType<InstanceReport>().ToList();
        if (reports.Count == 0)
        {
            return reports;
        }

        // Ages are measured from the newest report, not from the current time. Otherwise, all instances would seem to
        // have stopped while Redis refuses writes.
        var oldest = reports.Max(report => report.At) - s_maxReportAge;
        return reports.ConvertAll(report => report with { IsRunning = report.IsRunning && report.At > oldest });
    }

    /// <summary>Deletes the reports of a service's instances that are not running, and returns their number.</summary>
    public async Task<long> ForgetAsync(string service, CancellationToken cancellationToken)
    {
        var reports = await ReadAllAsync(cancellationToken).ConfigureAwait(false);
        var stopped = reports.Where(report => report.Service == service && !report.IsRunning);
        RedisValue[] ids = [.. stopped.Select(report => report.Id)];
        return await deployment.RunAsync(
            Key,
            database => database.HashDeleteAsync(Key, ids),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // A health check that ran before the connection is open would report an outage.
        await deployment.WaitUntilStartedAsync(stoppingToken).AsTask()
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await Loop.EveryAsync(
            s_interval,
            clock,
            () => ReportAsync(stoppingToken),
            e => _failure = e.Message,
            stoppingToken,
            startNow: true).ConfigureAwait(false);

        using var timeout = new CancellationTokenSource(s_lastReportTimeout);
        var lastReport = Describe() with { IsRunning = false };
        await StoreAsync(lastReport, timeout.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Parses a stored report: the server's time in Unix milliseconds, a space, and the report as JSON.</summary>
    /// <returns>null for a report that this version cannot read, so that it does not hide the others.</returns>
    private static InstanceReport? Parse(RedisValue value)
    {
        try
        {
            var parts = value.ToString().Split(' ', 2);
            var at = DateTimeOffset.FromUnixTimeMilliseconds(long.Parse(parts[0], CultureInfo.InvariantCulture));
            var report = JsonSerializer.Deserialize(parts[^1], ReportJson.Default.InstanceReport);
            return report is null ? null : report with { At = at };
        }
        catch (Exception e) when (e is JsonException or FormatException or OverflowException or ArgumentException)
        {
            return null;
        }
    }

    private async Task<IReadOnlyList<FailedCheck>> RunChecksAsync(CancellationToken cancellationToken)
    {
        if (probe is not null)
        {
            return await probe(cancellationToken).ConfigureAwait(false);
        }

        var problems = consumers.Failures.Concat(alarms.Problems);
        return [.. problems.Select(problem => new FailedCheck("background work", problem))];
    }

    private async Task StoreAsync(InstanceReport report, CancellationToken cancellationToken)
    {
        if (deployment.IsStandby)
        {
            return;
        }

        var json = JsonSerializer.Serialize(report, ReportJson.Default.InstanceReport);
        RedisValue[] arguments = [report.Id, json, (long)s_maxReportAge.TotalMilliseconds];
        await deployment.EvaluateAsync(s_reportScript, [Key], arguments, cancellationToken).ConfigureAwait(false);
    }
}
