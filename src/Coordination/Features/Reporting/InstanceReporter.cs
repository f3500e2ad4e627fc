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
    private static readonly TimeSpan s_searchTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_lastReportTimeout = TimeSpan.FromSeconds(1);
    private static readonly RedisScript s_reportScript
        = RedisScript.Load<InstanceReporter>("report-instance", repeatable: true);

    private readonly bool _isDevelopment = host?.IsDevelopment() == true;
    private volatile IReadOnlyList<FailedCheck> _failedChecks = [];
    private volatile Finding? _failure;
    private volatile bool _hasReportedSearch;
    private long? _startBeganAt;

    /// <summary>Gets the reason why the last report was not stored; null if it was stored.</summary>
    public Finding? Failure => _failure;

    /// <summary>Gets a value indicating whether the application answers HTTP requests.</summary>
    public bool HasEndpoints { get; init; }

    public InstanceReport Describe()
    {
        // This is read before the results of the search.
        var isSearching = !groups.FirstCheck.IsCompleted;
        var streamReports = events.Streams.Select(StreamReport.Of).UnionBy(groups.StrandedStreams, stream => stream.Name);
        var classes = groups.OwnGroups
            .Where(own => own.IsExclusive)
            .SelectMany(own => own.Classes, ClassReport.Of);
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
            FormerGroups = [.. groups.FormerGroups],
            IsSearching = isSearching,
            MayEnd = !HasEndpoints && groups.OwnGroups.Count == 0 && consumers.Registrations.Count == 0 && !jobReports.Any(),
            StreamsWithTenants = [.. events.StreamsWithTenants],
            Uptime = _startBeganAt is { } began ? clock.GetElapsedTime(began) : null,

            // The name of a lock can contain personal data, and all services can read the reports.
            Locks = [.. WaiterCount.ReadAll().Select(locks => _isDevelopment ? locks : locks with { Lock = null })],
        };
    }

    /// <summary>Runs the health checks, and stores the report.</summary>
    public async Task ReportAsync(CancellationToken cancellationToken)
    {
        var search = groups.ExecuteTask is null ? Task.CompletedTask : groups.FirstCheck.WaitAsync(s_searchTimeout, cancellationToken);
        _failedChecks = await RunChecksAsync(cancellationToken).ConfigureAwait(false);
        await search.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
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
            NoteFailure,
            stoppingToken,
            startNow: true).ConfigureAwait(false);
        await contention.ConfigureAwait(false);

        using var timeout = new CancellationTokenSource(s_lastReportTimeout);
        var lastReport = Describe() with { IsRunning = false };
        await StoreAsync(lastReport, timeout.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Reports early while callers wait for locks, and after the search, so that the pages show these at once.</summary>
    private Task ReportContentionAsync(CancellationToken stoppingToken) => Loop.EveryAsync(
        s_contentionInterval,
        clock,
        () => HasNews() ? StoreAsync(Describe(), stoppingToken) : Task.CompletedTask,
        NoteFailure,
        stoppingToken);

    private bool HasNews() => WaiterCount.ReadAll().Any() || (_hasReportedSearch && groups.FirstCheck.IsCompleted);

    private void NoteFailure(Exception failure)
        => _failure = ServiceFindings.OfFailedWork("unreported", "This instance cannot store its report.", failure);

    private async Task<IReadOnlyList<FailedCheck>> RunChecksAsync(CancellationToken cancellationToken)
    {
        // The checks of the application may depend on hosted services that have not started yet.
        if (_startBeganAt is { } began && lifetime?.ApplicationStarted.IsCancellationRequested == false)
        {
            var isSlow = clock.GetElapsedTime(began) >= s_interval;
            var key = $"starting:{migrations.DescribeInstance().Service}";
            var finding = new Finding(FindingSeverity.Warning, "Starting", key, "The hosted services have not all started yet.");
            return isSlow ? [FailedCheck.Of("start", finding)] : [];
        }

        if (probe is not null)
        {
            return await probe(cancellationToken).ConfigureAwait(false);
        }

        var findings = Finding.Distinct(
        [
            .. consumers.Findings,
            .. groups.Findings,
            .. groups.Unhandled.SelectMany(one => StreamFindings.OfDeadLetters(one.Stream, one.DeadLetters, FindingLimits.OfObservers)),
            .. jobs.Findings,
        ]);
        return findings.ConvertAll(finding => FailedCheck.Of("background work", finding));
    }

    private async Task StoreAsync(InstanceReport report, CancellationToken cancellationToken)
    {
        _hasReportedSearch = report.IsSearching;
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
