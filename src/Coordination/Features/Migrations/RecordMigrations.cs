using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Compares the declared record types with their catalogs, and runs each due <see cref="Migration"/> as a job.</summary>
/// <param name="store">The store.</param>
/// <param name="region">The role of this region.</param>
/// <param name="listWritersAsync">Returns the running instances of all services; null while some may be missing.</param>
/// <param name="jobs">The jobs, which must include those of <see cref="DefineJobs"/>.</param>
/// <param name="logger">The logger.</param>
internal sealed class RecordMigrations(
    RedisStore store,
    RegionRole region,
    Func<CancellationToken, Task<List<RecordWriter>?>> listWritersAsync,
    IRecurringJobs jobs,
    ILogger<RecordMigrations> logger) : BackgroundService, IRecurringJob
{
    public const string JobArgument = "all";

    // A stored format, which must not follow the name of this class. Instances with another text would not share the job.
    public const string JobOwner = "AspireRedis.Coordination.RecordMigrations, AspireRedis.Coordination";

    // Runs are short, so that an operator's pause, a shutdown or a rollback takes effect soon.
    private const string EveryFiveSeconds = "*/5 * * * * *";
    private static readonly TimeSpan s_runPeriod = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan s_checkInterval = TimeSpan.FromSeconds(10);

    private readonly string _service = store.Service.Value;
    private volatile IReadOnlyList<MigrationStatus> _unfinished = [];

    /// <summary>Gets the result of the last <see cref="CheckAsync"/>.</summary>
    public IReadOnlyList<MigrationStatus> Unfinished => _unfinished;

    private IEnumerable<RecordType> Types => TypesIn(store.Records);

    /// <summary>Returns a job without a schedule for each type that can need a migration.</summary>
    public static IEnumerable<JobDefinition> DefineJobs(RecordTypes records, string serviceKey) => TypesIn(records)
        .Where(type => type.Changes.Count > 0)
        .Select(type => new JobDefinition(JobNameOf(type.Name), typeof(RecordMigrations), Cron: null, new(), serviceKey, JobOwner));

    public static string JobNameOf(string record) => $"migrate-{record.Replace(':', '.')}";

    /// <summary>Returns true for the job of a record type that currently needs no migration.</summary>
    public bool IsIdleJob(JobDefinition job)
        => job.Class == typeof(RecordMigrations) && !_unfinished.Any(status => JobNameOf(status.RecordName) == job.Name);

    public RecordWriter DescribeInstance()
    {
        var changes = Types.Where(type => type.IsWriter).ToDictionary(
            type => type.Name,
            type => type.Changes.Select(change => change.Text).Append(type.PropertyChecksum).ToArray());
        return new RecordWriter(_service, RecordWriter.ThisProcess, changes);
    }

    public Task<IReadOnlyList<MigrationStatus>> ListAsync(CancellationToken cancellationToken = default)
        => CollectStatusesAsync(type => DescribeAsync(type, cancellationToken));

    /// <summary>Updates <see cref="Unfinished"/>, and starts each migration that may run.</summary>
    public async Task CheckAsync(CancellationToken cancellationToken)
    {
        if (region.IsStandby)
        {
            // The active region may still roll back a release whose indexes a standby has queried.
            foreach (var type in Types)
            {
                type.QueriedIndexes.Clear();
            }

            _unfinished = [];
            return;
        }

        var statuses = await CollectStatusesAsync(CheckTypeAsync).ConfigureAwait(false);
        LogChanges(statuses);
        _unfinished = statuses;
        foreach (var status in statuses.Where(MayRun))
        {
            var name = JobNameOf(status.RecordName);
            if (await jobs.GetAsync(name, JobArgument, cancellationToken).ConfigureAwait(false) is null)
            {
                await jobs.SetAsync(name, JobArgument, EveryFiveSeconds, null, cancellationToken).ConfigureAwait(false);
            }
        }

        async Task<MigrationStatus?> CheckTypeAsync(RecordType type)
        {
            var status = await DescribeAsync(type, cancellationToken).ConfigureAwait(false);
            if (status is null && type.Changes.Count > 0)
            {
                await FinishProvisionalChangesAsync(type, cancellationToken).ConfigureAwait(false);
            }

            return status;
        }
    }

    async Task IRecurringJob.RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
    {
        var type = Types.First(type => JobNameOf(type.Name) == context.Name);
        var writers = await ListWritersAsync(type, cancellationToken).ConfigureAwait(false);
        if (writers is not null && MayRun(await DescribeAsync(type, cancellationToken).ConfigureAwait(false)))
        {
            await new Migration(store, type, writers).ContinueAsync(s_runPeriod, cancellationToken).ConfigureAwait(false);
            return;
        }

        await jobs.RemoveAsync(context.Name, JobArgument, cancellationToken).ConfigureAwait(false);
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken)
    {
        return Loop.EveryAsync(s_checkInterval, store.Clock, () => CheckAsync(stoppingToken), Log, stoppingToken, startNow: true);

        void Log(Exception e)
        {
            // The connection already logs that Redis is unavailable.
            var level = RedisFailure.IsOutage(e) ? LogLevel.Debug : LogLevel.Warning;
            logger.Log(level, "Starting the migrations of records failed and will be retried: {Reason}", e.Message);
        }
    }

    // The Redis user may have no access to a type that is declared but unused. The types of this library never change.
    private static IEnumerable<RecordType> TypesIn(RecordTypes records) => records.All
        .Where(type => type.IsUsed || type.IsWriter)
        .Where(type => type.Policy.HasCatalog);

    private static bool MayRun(MigrationStatus? status) => status?.State is MigrationState.Running or MigrationState.Blocked;

    private static MigrationStatus DescribeScan(string name, string text, MigrationProgress? progress, RecurringJobStatus? job)
    {
        if (job is { IsPaused: true })
        {
            return Blocked("paused-job", $"Its job '{job.Name}' is paused. Resume it.");
        }

        var lastRun = job?.History.FirstOrDefault(run => run.Outcome != RecurringJobOutcome.Running);
        if (lastRun?.Outcome is RecurringJobOutcome.Failed or RecurringJobOutcome.GivenUp)
        {
            return Blocked("failed-job", "Its last run has failed.", lastRun.Error);
        }

        var count = progress?.BlockingRecords.Count;
        return count > 0
            ? Blocked("records", $"It is blocked by at least {count} of them. Change, replace or delete these records.")
            : MigrationStatus.Of(name, MigrationState.Running, text);

        MigrationStatus Blocked(string cause, string obstacle, string? error = null)
            => MigrationStatus.Of(name, MigrationState.Blocked, $"{text} {obstacle}", error) with { Cause = cause };
    }

    private async Task<IReadOnlyList<MigrationStatus>> CollectStatusesAsync(Func<RecordType, Task<MigrationStatus?>> getStatusAsync)
    {
        var statuses = await Task.WhenAll(Types.Select(TryGetStatusAsync)).ConfigureAwait(false);
        return [.. statuses.OfType<MigrationStatus>()];

        async Task<MigrationStatus?> TryGetStatusAsync(RecordType type)
        {
            try
            {
                return await getStatusAsync(type).ConfigureAwait(false);
            }
            catch (Exception e) when (e is not OperationCanceledException && !RedisFailure.IsOutage(e))
            {
                // An error in one record type must not stop the migrations of the others.
                return MigrationStatus.Of(type.Name, MigrationState.Outdated, $"This instance cannot use '{type.Name}'.", e.Message);
            }
        }
    }

    private async Task<MigrationStatus?> DescribeAsync(RecordType type, CancellationToken cancellationToken)
    {
        var catalogs = await store.ReadCatalogsAsync(type, cancellationToken).ConfigureAwait(false);
        var problems = catalogs.Select(catalog => catalog.FindOutdatedDeclaration(_service));
        if (problems.FirstOrDefault(found => found is not null) is { } problem)
        {
            return MigrationStatus.Of(type.Name, MigrationState.Outdated, problem.Text) with { Cause = problem.Cause };
        }

        if (catalogs.TrueForAll(catalog => type.Changes.All(catalog.IsAppliedToAllRecords)))
        {
            return null;
        }

        var unfinished = catalogs.SelectMany(catalog => catalog.ChangesBefore(ChangeStage.Finished)).ToList();
        var changes = unfinished.Select(change => change.Text).Distinct().ToList();
        var subject = $"The migration of '{type.Name}' ({string.Join(", ", changes)})";
        var writers = await ListWritersAsync(type, cancellationToken).ConfigureAwait(false);
        if (writers is null)
        {
            return Waiting("reports", $"{subject} waits until all instances have had time to report.");
        }

        if (writers.Find(instance => instance.Lacks(type, changes)) is { } writer)
        {
            return Waiting("writer", $"{subject} waits for {writer.Service} on {writer.Process}. Upgrade or stop that instance.");
        }

        // Any writer may run the job. One whose class has fewer properties would convert the records without the others.
        if (unfinished.Exists(change => change.Version > 0)
            && writers.Find(instance => instance.Lacks(type, [type.PropertyChecksum])) is { } other)
        {
            var reason = $"{subject} waits, because {other.Service} on {other.Process} declares other properties for this "
                + "version. Declare all properties in every service.";
            return Waiting("properties", reason);
        }

        var progress = await new Migration(store, type).ReadProgressAsync(cancellationToken).ConfigureAwait(false);
        var job = await jobs.GetAsync(JobNameOf(type.Name), JobArgument, cancellationToken).ConfigureAwait(false);
        var count = progress?.CheckedRecords ?? 0;
        return DescribeScan(type.Name, $"{subject} has checked {count} records.", progress, job) with
        {
            CheckedRecords = count,
            BlockingRecords = progress?.BlockingRecords ?? [],
        };

        MigrationStatus Waiting(string cause, string text)
            => MigrationStatus.Of(type.Name, MigrationState.Waiting, text) with { Cause = cause };
    }

    /// <summary>Makes a type's provisional changes mandatory, if all running writers declare them.</summary>
    /// <remarks>An index that is not unique also needs a query first.</remarks>
    private async Task FinishProvisionalChangesAsync(RecordType type, CancellationToken cancellationToken)
    {
        var catalogs = await store.ReadCatalogsAsync(type, cancellationToken).ConfigureAwait(false);

        // If newer code has further provisional changes, the catalogs that this instance stores would lack them.
        var stored = catalogs.FindAll(catalog => catalog.IsStored);
        if (stored is [] || stored.Exists(catalog => catalog.IsChangedByWrite) || !catalogs.Exists(catalog => catalog.HasChangeToFinish))
        {
            return;
        }

        var writers = await ListWritersAsync(type, cancellationToken).ConfigureAwait(false);
        if (writers is not null && !writers.Exists(writer => writer.Lacks(type, type.Changes.Select(change => change.Text))))
        {
            await new Migration(store, type, writers).RequireChangesAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Returns the running instances that may write a type; null while some may be missing.</summary>
    private async Task<List<RecordWriter>?> ListWritersAsync(RecordType type, CancellationToken cancellationToken)
    {
        var instances = await listWritersAsync(cancellationToken).ConfigureAwait(false);
        if (instances is null)
        {
            return null;
        }

        // If one instance of a service writes the type, its other instances will probably write it too.
        var writingServices = instances
            .Append(DescribeInstance())
            .Where(instance => instance.Changes.ContainsKey(type.Name))
            .Select(instance => instance.Service)
            .ToHashSet();
        return instances.FindAll(instance => writingServices.Contains(instance.Service));
    }

    private void LogChanges(IReadOnlyList<MigrationStatus> statuses)
    {
        var known = _unfinished.Select(status => (status.RecordName, status.State));
        foreach (var status in statuses.ExceptBy(known, status => (status.RecordName, status.State)))
        {
            var needsHelp = status.State is MigrationState.Blocked or MigrationState.Outdated;
            logger.Log(needsHelp ? LogLevel.Warning : LogLevel.Information, "{Migration}", status.Description);
        }

        foreach (var name in known.Select(status => status.RecordName).Except(statuses.Select(status => status.RecordName)))
        {
            logger.LogInformation("The migration of '{Record}' has finished.", name);
        }
    }
}
