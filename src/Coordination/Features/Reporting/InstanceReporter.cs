using System.Text.Json;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Stores the report of this instance in Redis every five seconds.
/// </summary>
/// <remarks>
/// Reports begin before the hosted services start, and end after they have stopped. Otherwise, an instance that still writes
/// could seem to have stopped, and a migration would not wait for it.
/// </remarks>
internal sealed class InstanceReporter(
    RedisDeployment deployment,
    string idPrefix,
    EventTypes events,
    IReadOnlyList<IStoreExtension> extensions,
    ConsumerGroupService consumers,
    GroupWatcher groups,
    JobService jobs,
    RecordMigrations migrations,
    MigrationsAndBuilds progress,
    TimeProvider clock,
    IHostApplicationLifetime? lifetime,
    IHostEnvironment? host = null,
    HealthProbe? probe = null) : BackgroundService, IHostedLifecycleService
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_contentionInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_lastReportTimeout = TimeSpan.FromSeconds(1);
    private static readonly RedisScript s_reportScript
        = RedisScript.Load<InstanceReporter>("report-instance", repeatable: true);

    private readonly bool _isDevelopment = host?.IsDevelopment() == true;
    private volatile IReadOnlyList<FailedCheck> _failedChecks = [];
    private volatile string? _failure;
    private long? _startBeganAt;

    /// <summary>Gets the reason why the last report was not stored; null if it was stored.</summary>
    public string? Failure => _failure;

    public InstanceReport Describe()
    {
        var streamReports = events.Streams.Select(StreamReport.Of).UnionBy(groups.StrandedStreams, stream => stream.Name);
        var classes = groups.OwnGroups
            .Where(own => own.IsExclusive)
            .SelectMany(own => own.Classes, (own, name) => new ClassReport(own.Group, name));
        var jobReports = jobs.Monitors
            .Select(monitor => monitor.Job)
            .Where(job => !migrations.IsIdleJob(job))
            .Select(job => new JobReport(job.Name, job.Options.OverdueAfter, job.Options.FreesMemory));
        var writer = migrations.DescribeInstance();
        return new InstanceReport(
            Id: idPrefix + writer.Service,
            Service: writer.Service,
            Process: writer.Process,
            IsRunning: true,
            Streams: [.. streamReports],
            Extensions: [.. extensions.Select(extension => extension.Report)],
            Groups: consumers.Registrations,
            Jobs: [.. jobReports],
            RecordChanges: writer.Changes,
            Migrations: progress.Unfinished,
            FailedChecks: _failedChecks)
        {
            Classes = [.. classes],
            StreamsWithTenants = [.. events.StreamsWithTenants],
            Uptime = _startBeganAt is { } began ? clock.GetElapsedTime(began) : null,

            // The name of a lock can contain personal data, and all services can read the reports.
            Locks = [.. WaiterCount.ReadAll().Select(locks => _isDevelopment ? locks : locks with { Lock = null })],
        };
    }

    /// <summary>Runs the health checks, and stores the report.</summary>
    public async Task ReportAsync(CancellationToken cancellationToken)
    {
        _failedChecks = await RunChecksAsync(cancellationToken).ConfigureAwait(false);
        await StoreAsync(Describe(), cancellationToken).ConfigureAwait(false);
        _failure = null;
    }

    public Task StartingAsync(CancellationToken cancellationToken)
    {
        _startBeganAt = clock.GetTimestamp();
        return StartAsync(cancellationToken);
    }

    // Ignore the token: a request to stop cancels it, but reports must continue while a starting service can still write.
    public override Task StartAsync(CancellationToken cancellationToken)
        => ExecuteTask is null ? base.StartAsync(CancellationToken.None) : Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public override Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken) => base.StopAsync(cancellationToken);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // A health check that ran before the connection is open would report an outage.
        await deployment.WaitUntilStartedAsync(stoppingToken).AsTask()
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var contention = ReportContentionAsync(stoppingToken);
        await Loop.EveryAsync(
            s_interval,
            clock,
            () => ReportAsync(stoppingToken),
            e => _failure = HealthProblem.Of(e, e.Message),
            stoppingToken,
            startNow: true).ConfigureAwait(false);
        await contention.ConfigureAwait(false);

        using var timeout = new CancellationTokenSource(s_lastReportTimeout);
        var lastReport = Describe() with { IsRunning = false };
        await StoreAsync(lastReport, timeout.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Reports more often while callers wait for locks, so that the dashboard and the pages show them at once.</summary>
    private Task ReportContentionAsync(CancellationToken stoppingToken) => Loop.EveryAsync(
        s_contentionInterval,
        clock,
        () => WaiterCount.ReadAll().Any() ? StoreAsync(Describe(), stoppingToken) : Task.CompletedTask,
        e => _failure = HealthProblem.Of(e, e.Message),
        stoppingToken);

    private async Task<IReadOnlyList<FailedCheck>> RunChecksAsync(CancellationToken cancellationToken)
    {
        // The checks of the application may depend on hosted services that have not started yet.
        if (_startBeganAt is { } began && lifetime?.ApplicationStarted.IsCancellationRequested == false)
        {
            var isSlow = clock.GetElapsedTime(began) >= s_interval;
            return isSlow ? [new FailedCheck("start", "The hosted services have not all started yet.")] : [];
        }

        if (probe is not null)
        {
            return await probe(cancellationToken).ConfigureAwait(false);
        }

        var findings = Finding.Distinct(
        [
            .. consumers.Failures.Select(ServiceFindings.OfWork),
            .. groups.Findings,
            .. groups.Unhandled.SelectMany(one => StreamFindings.OfDeadLetters(one.Stream, one.DeadLetters, FindingLimits.OfObservers)),
            .. jobs.Findings,
        ]);
        return findings.ConvertAll(finding => new FailedCheck("background work", finding.ToString()) { Findings = [finding] });
    }

    private async Task StoreAsync(InstanceReport report, CancellationToken cancellationToken)
    {
        if (deployment.IsStandby)
        {
            return;
        }

        var json = JsonSerializer.Serialize(report, ReportJson.Default.InstanceReport);
        var own = deployment.UserKeys;
        RedisValue[] arguments
            = [report.Id, json, own.User, InstanceReports.KeptFor.TotalMilliseconds, InstanceReports.MaxGap.TotalMilliseconds];
        await deployment.EvaluateAsync(s_reportScript, [own.Reports, UserKeys.Reporters], arguments, cancellationToken)
            .ConfigureAwait(false);
    }
}
