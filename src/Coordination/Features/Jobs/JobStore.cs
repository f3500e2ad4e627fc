using System.Diagnostics.Metrics;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Reads and changes the records of jobs, and reports the occurrences that a change has dropped.</summary>
/// <remarks>
/// Each change also updates the job's timer, so a job with an upcoming occurrence always has one valid event in the
/// queue. Each job name has two indexes: all its jobs, and the times at which they are overdue.
/// </remarks>
internal sealed class JobStore(
    IRedisStore store,
    IStorage storage,
    RecordTypes records,
    IJobClock clock,
    IEnumerable<JobDefinition> jobs,
    ILogger<JobStore> logger)
{
    private const string Overdue = "overdue";
    private const string All = "all";
    private const int PageSize = 100;
    private const int MaxNamedInAlarm = 3;

    private static readonly Counter<long> s_dropped = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.job.dropped",
        "{report}",
        "Occurrences of recurring jobs that were given up, and series of skipped occurrences.");

    /// <summary>Returns the job that replaces the stored one. In the argument and the result, null means that there is no job.</summary>
    private delegate RecurringJobState? JobChange(RecurringJobState? state, DateTimeOffset now);

    public IReadOnlyList<JobDefinition> Jobs { get; } = [.. jobs];

    /// <summary>
    /// Gets the interval at which an instance checks each job name. It grows so that the total cost is constant.
    /// </summary>
    public TimeSpan CheckInterval => TimeSpan.FromSeconds(5) * Jobs.Count;

    public async Task<RecurringJobState?> GetAsync(JobDefinition job, string? argument, CancellationToken cancellationToken)
    {
        var state = await store.GetAsync<RecurringJobState>(job.IdOf(argument), cancellationToken).ConfigureAwait(false);
        return state?.Identify(job.Name, argument);
    }

    /// <summary>Returns a job once the replicas have its state.</summary>
    public Task<RecurringJobState?> GetDurableAsync(JobDefinition job, string? argument, CancellationToken cancellationToken)
        => store.TransactAsync(tx => tx.GetAsync<RecurringJobState>(job.IdOf(argument)), cancellationToken: cancellationToken);

    public async Task<Page<RecurringJobStatus>> ListAsync(JobDefinition job, string? cursor, CancellationToken cancellationToken)
    {
        var after = cursor is null ? null : IndexEntry.FromCursor(cursor);
        var entries = await storage
            .ListAsync(IndexKeyOf(job, All), after, PageSize + 1, descending: false, cancellationToken)
            .ConfigureAwait(false);

        var reads = entries.Take(PageSize).Select(entry => GetAsync(job, ArgumentOf(entry), cancellationToken));
        var states = await Task.WhenAll(reads).ConfigureAwait(false);
        var statuses = states.OfType<RecurringJobState>().Select(state => state.ToStatus());
        var next = entries.Length > PageSize ? entries[PageSize - 1].ToCursor() : null;
        return new([.. statuses], next);
    }

    /// <summary>Returns the ids of the first jobs whose <see cref="RecurringJobState.AlarmAt"/> has passed.</summary>
    public async Task<string[]> ListOverdueAsync(JobDefinition job, CancellationToken cancellationToken)
    {
        var now = await clock.NowAsync(cancellationToken).ConfigureAwait(false);
        var entries = await storage
            .ListAsync(IndexKeyOf(job, Overdue), null, MaxNamedInAlarm, descending: false, cancellationToken)
            .ConfigureAwait(false);
        var overdue = entries.Where(entry => entry.Score <= now.ToUnixTimeMilliseconds());
        return [.. overdue.Select(entry => job.IdOf(ArgumentOf(entry)))];
    }

    /// <summary>Stores or renews the definition of this instance, if that is necessary.</summary>
    /// <returns>The class of the definition that was in force before the call; null if there was none.</returns>
    public async Task<string?> SaveDeclarationAsync(JobDefinition job, bool isStarting, CancellationToken cancellationToken)
    {
        var now = await clock.NowAsync(cancellationToken).ConfigureAwait(false);
        var stored = await store.GetAsync<RecurringJobDeclaration>(job.Name, cancellationToken).ConfigureAwait(false);
        if (isStarting || NeedsRenewal(stored, job, now))
        {
            var options = new TransactionOptions { Durability = Durability.Memory, EvenIfFull = job.Options.FreesMemory };
            await CommitAsync(ReplaceAsync, options, cancellationToken).ConfigureAwait(false);
        }

        return stored?.ExpiresAt >= now ? stored.Class : null;

        async Task<RecurringJobState?> ReplaceAsync(IRedisTransaction tx)
        {
            if (!isStarting && await tx.GetAsync<RecurringJobDeclaration>(job.Name).ConfigureAwait(false) != stored)
            {
                return null;
            }

            tx.Set(job.Name, job.Declaration with { ExpiresAt = now + (CheckInterval * 5) });
            return await ApplyAsync(tx, job, argument: null, Schedule, cancellationToken).ConfigureAwait(false);
        }

        RecurringJobState? Schedule(RecurringJobState? state, DateTimeOffset time)
            => job.Cron is null ? null : WithSchedule(state, job.Cron, job.Declaration.TimeZone, time);
    }

    public Task SetAsync(JobDefinition job, string argument, string cron, string timeZone, CancellationToken cancellationToken)
    {
        return CommitAsync(tx => ApplyAsync(tx, job, argument, Schedule, cancellationToken), new(), cancellationToken);

        RecurringJobState Schedule(RecurringJobState? state, DateTimeOffset now) => WithSchedule(state, cron, timeZone, now);
    }

    /// <returns>true if the job existed; otherwise, false.</returns>
    public async Task<bool> RemoveAsync(JobDefinition job, string argument, CancellationToken cancellationToken)
    {
        return await CommitAsync(DeleteAsync, new(), cancellationToken).ConfigureAwait(false) is not null;

        async Task<RecurringJobState?> DeleteAsync(IRedisTransaction tx)
        {
            var removed = await tx.GetAsync<RecurringJobState>(job.IdOf(argument)).ConfigureAwait(false);
            await ApplyAsync(tx, job, argument, (_, _) => null, cancellationToken).ConfigureAwait(false);
            return removed;
        }
    }

    /// <summary>Changes a job, and returns it; null if it does not exist. The function may run several times.</summary>
    public Task<RecurringJobState?> ChangeAsync(
        JobDefinition job,
        string? argument,
        Action<RecurringJobState, DateTimeOffset> change,
        ILease[] leases,
        CancellationToken cancellationToken)
    {
        var options = new TransactionOptions { Leases = leases, EvenIfFull = job.Options.FreesMemory };
        return CommitAsync(tx => ApplyAsync(tx, job, argument, Update, cancellationToken), options, cancellationToken);

        RecurringJobState? Update(RecurringJobState? state, DateTimeOffset now)
        {
            if (state is not null)
            {
                change(state, now);
            }

            return state;
        }
    }

    private static string? ArgumentOf(IndexEntry entry) => entry.Id.Length == 0 ? null : entry.Id;

    private static RecurringJobState WithSchedule(RecurringJobState? state, string cron, string timeZone, DateTimeOffset now)
    {
        state ??= new RecurringJobState { Cron = cron, TimeZone = timeZone, HandledUntil = now };
        state.Reschedule(cron, timeZone, now);
        return state;
    }

    /// <summary>Replaces the timer of a job that has no open occurrence. An event that has already fired becomes obsolete.</summary>
    private static Change ReplaceTimer(JobDefinition job, string member, RecurringJobState? state)
    {
        var stream = job.Stream.Parts[0].Key;
        if (state?.DueAt() is not { } dueAt)
        {
            state?.EventTag = null;
            return new Change.Unschedule(stream, member);
        }

        state.EventTag = JobEvent.NewTag();
        var fields = new JobEvent(state.EventTag, state.Argument).ToFields();
        return new Change.Schedule(stream, member, fields, dueAt, Delay: null);
    }

    private bool NeedsRenewal(RecurringJobDeclaration? stored, JobDefinition job, DateTimeOffset now)
    {
        if (stored is null)
        {
            return true;
        }

        // An instance renews its own definition early, and replaces another one only after it has expired.
        var isOwn = stored == job.Declaration with { ExpiresAt = stored.ExpiresAt };
        var margin = isOwn ? CheckInterval * 3 : TimeSpan.Zero;
        return stored.ExpiresAt < now + margin;
    }

    // These indexes cannot be declared, because their scores depend on the options of the job.
    private string IndexKeyOf(JobDefinition job, string index)
        => records.Of<RecurringJobState>().IndexKeyOf($"{job.Name}:{index}", HashTag.Default);

    private async Task<RecurringJobState?> CommitAsync(
        Func<IRedisTransaction, Task<RecurringJobState?>> function,
        TransactionOptions options,
        CancellationToken cancellationToken)
    {
        UnitOfWork.Suppress();

        // If the change was applied although the call failed, a retry would have nothing to report.
        options.OnPossiblyApplied = uncertain => Report((RecurringJobState)uncertain);
        var state = await store.TransactAsync(function, options, cancellationToken).ConfigureAwait(false);
        if (state is not null)
        {
            Report(state);
        }

        return state;
    }

    private async Task<RecurringJobState?> ApplyAsync(
        IRedisTransaction transaction,
        JobDefinition job,
        string? argument,
        JobChange change,
        CancellationToken cancellationToken)
    {
        var tx = (Transaction)transaction;
        var id = job.IdOf(argument);
        var stored = await tx.GetAsync<RecurringJobState>(id).ConfigureAwait(false);
        var now = await clock.NowAsync(cancellationToken).ConfigureAwait(false);
        var formerDueAt = stored?.Identify(job.Name, argument).DueAt();
        var state = change(stored, now)?.Identify(job.Name, argument);
        if (stored is null && state is null)
        {
            return null;
        }

        var member = argument ?? "";
        if (state is null || !state.KeepsEvent(formerDueAt))
        {
            tx.Add(ReplaceTimer(job, member, state), layout: null);
        }

        tx.Index(IndexKeyOf(job, All), member, state is null ? null : 0);
        tx.Index(IndexKeyOf(job, Overdue), member, state?.AlarmAt(job.Options)?.ToUnixTimeMilliseconds());
        if (state is null)
        {
            tx.Delete<RecurringJobState>(id);
            return null;
        }

        tx.Set(id, state);
        return state;
    }

    private void Report(RecurringJobState state)
    {
        foreach (var run in state.Added)
        {
            if (run.Outcome == RecurringJobOutcome.Succeeded)
            {
                continue;
            }

            var isGivenUp = run.Outcome == RecurringJobOutcome.GivenUp;
            logger.Log(
                isGivenUp || run.Outcome == RecurringJobOutcome.Failed ? LogLevel.Error : LogLevel.Warning,
                "The job {Job} of {Occurrence:O} has the outcome {Outcome}. {Reason}",
                RecurringJobState.IdOf(state.Name, state.Argument),
                run.Occurrence,
                run.Outcome,
                run.Error);
            if (isGivenUp || run.Outcome == RecurringJobOutcome.Skipped)
            {
                var outcome = isGivenUp ? "given_up" : "skipped";
                s_dropped.Add(1, new("redis.job.name", state.Name), new("redis.job.outcome", outcome));
            }
        }
    }
}

/// <summary>Lets a trimmed application store jobs.</summary>
[JsonSerializable(typeof(JobEvent))]
[JsonSerializable(typeof(RecurringJobState))]
[JsonSerializable(typeof(RecurringJobDeclaration))]
internal sealed partial class JobJson : JsonSerializerContext;
