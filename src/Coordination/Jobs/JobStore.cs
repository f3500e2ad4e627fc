using System.Diagnostics.Metrics;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Reads and changes the records of jobs, and reports the occurrences that a change has dropped.</summary>
/// <remarks>
/// Each job name has three indexes: all its jobs, the times at which they are due, and the times at which they are
/// overdue. An idle instance reads only the beginning of the last two, so its cost does not depend on the number of
/// jobs.
/// </remarks>
internal sealed class JobStore(
    IRedisStore store,
    IStorage storage,
    RecordTypes records,
    IJobClock clock,
    IEnumerable<JobDefinition> jobs,
    ILogger<JobStore> logger)
{
    public const string Due = "due";
    public const string Overdue = "overdue";
    private const string All = "all";
    private const int PageSize = 100;

    private static readonly Counter<long> s_dropped = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.job.dropped",
        "{report}",
        "Occurrences of recurring jobs that were given up, and series of skipped occurrences.");

    private delegate Task<RecurringJobState?> JobChange(
        IRedisTransaction tx,
        RecurringJobState? state,
        DateTimeOffset now);

    public IReadOnlyList<JobDefinition> Jobs { get; } = [.. jobs];

    /// <summary>
    /// Gets the interval at which an idle instance checks each job name. It grows so that the total cost is constant.
    /// </summary>
    public TimeSpan IdleInterval => RecurringJobState.CheckInterval * Jobs.Count;

    public Task<RecurringJobState?> GetAsync(string id, CancellationToken cancellationToken)
        => store.GetAsync<RecurringJobState>(id, cancellationToken);

    public async Task<Page<RecurringJobStatus>> ListAsync(
        string name,
        string? cursor,
        CancellationToken cancellationToken)
    {
        var after = cursor is null ? null : IndexEntry.FromCursor(cursor);
        var entries = await storage
            .ListAsync(IndexKeyOf(name, All), after, PageSize + 1, descending: false, cancellationToken)
            .ConfigureAwait(false);

        var reads = entries.Take(PageSize).Select(entry => GetAsync(entry.Id, cancellationToken));
        var states = await Task.WhenAll(reads).ConfigureAwait(false);
        var statuses = states.OfType<RecurringJobState>().Select(state => state.ToStatus());
        var next = entries.Length > PageSize ? entries[PageSize - 1].ToCursor() : null;
        return new([.. statuses], next);
    }

    public string IndexKeyOf(string name, string index)
        => records.Of<RecurringJobState>().IndexKeyOf($"{name}:{index}", HashTag.Default);

    /// <summary>
    /// Returns the ids and times of the earliest jobs in the <see cref="Due"/> or <see cref="Overdue"/> index. Does not
    /// read the records.
    /// </summary>
    public async Task<ScheduledJob[]> ListEarliestAsync(
        string name,
        string index,
        int count,
        CancellationToken cancellationToken)
    {
        var entries = await storage
            .ListAsync(IndexKeyOf(name, index), null, count, descending: false, cancellationToken)
            .ConfigureAwait(false);
        return Array.ConvertAll(
            entries,
            entry => new ScheduledJob(entry.Id, DateTimeOffset.FromUnixTimeMilliseconds((long)entry.Score)));
    }

    /// <summary>Stores or renews the definition of this instance, if that is necessary.</summary>
    /// <returns>The class of the definition that was in force before the call; null if there was none.</returns>
    public async Task<string?> SaveDeclarationAsync(
        JobDefinition job,
        bool isStarting,
        DateTimeOffset now,
        CancellationToken cancellationToken)
    {
        var stored = await store.GetAsync<RecurringJobDeclaration>(job.Name, cancellationToken).ConfigureAwait(false);
        if (isStarting || NeedsRenewal(stored, job, now))
        {
            await CommitAsync(job, job.Name, ReplaceAsync, WithoutReplicas(job), cancellationToken)
                .ConfigureAwait(false);
        }

        return stored?.ExpiresAt >= now ? stored.Class : null;

        async Task<RecurringJobState?> ReplaceAsync(IRedisTransaction tx, RecurringJobState? state, DateTimeOffset time)
        {
            if (!isStarting && await tx.GetAsync<RecurringJobDeclaration>(job.Name).ConfigureAwait(false) != stored)
            {
                return state;
            }

            tx.Set(job.Name, job.Declaration with { ExpiresAt = time + (IdleInterval * 15) });
            if (job.Cron is null)
            {
                return null;
            }

            return WithSchedule(state, job, argument: null, job.Cron, job.Declaration.TimeZone, time);
        }
    }

    public Task SetAsync(
        JobDefinition job,
        string argument,
        string cron,
        string timeZone,
        CancellationToken cancellationToken)
    {
        var id = RecurringJobState.IdOf(job.Name, argument);
        return CommitAsync(job, id, ScheduleAsync, new TransactionOptions(), cancellationToken);

        Task<RecurringJobState?> ScheduleAsync(IRedisTransaction tx, RecurringJobState? state, DateTimeOffset now)
            => Task.FromResult<RecurringJobState?>(WithSchedule(state, job, argument, cron, timeZone, now));
    }

    /// <summary>Changes a job if it exists.</summary>
    /// <param name="job">The definition of the job.</param>
    /// <param name="id">The id of the job.</param>
    /// <param name="change">
    /// Receives the job and the current time; null to remove the job. It may be called several times.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the job existed; otherwise, false.</returns>
    public async Task<bool> ChangeAsync(
        JobDefinition job,
        string id,
        Action<RecurringJobState, DateTimeOffset>? change,
        CancellationToken cancellationToken)
    {
        var result = await ApplyAsync(job, id, change, leases: [], cancellationToken).ConfigureAwait(false);
        return result.Existed;
    }

    /// <summary>
    /// Records the start of an attempt under its lease, and returns the job; null if no attempt is due.
    /// </summary>
    public async Task<RecurringJobState?> TryStartAsync(JobDefinition job, string id, ILease lease, Guid instance)
    {
        var token = lease.FencingToken;
        var result = await ApplyAsync(
            job,
            id,
            (state, now) => state.TryStart(token, instance, job.Options, now),
            [lease],
            CancellationToken.None).ConfigureAwait(false);

        var hasStarted = result.State?.Open is { RetryAt: null } open && open.Token == token;
        return hasStarted ? result.State : null;
    }

    /// <summary>
    /// Records the end of an attempt, even if its lease is lost. Returns false if the job was removed.
    /// </summary>
    public Task<bool> EndAsync(JobDefinition job, string id, long token, AttemptResult result)
        => ChangeAsync(job, id, (state, now) => state.End(token, result, job.Options, now), CancellationToken.None);

    /// <summary>Marks an attempt as alive, so that other instances do not try to acquire its lease.</summary>
    /// <returns>
    /// false if the attempt must end, because it was cancelled or its job was removed; otherwise, true.
    /// </returns>
    public Task<bool> KeepAliveAsync(JobDefinition job, string id, long token, CancellationToken cancellationToken)
    {
        return store.TransactAsync(PostponeAsync, WithoutReplicas(job), cancellationToken);

        async Task<bool> PostponeAsync(IRedisTransaction tx)
        {
            var state = await tx.GetAsync<RecurringJobState>(id).ConfigureAwait(false);
            if (state?.Open is not { } open || open.Token != token)
            {
                return false;
            }

            var now = await clock.NowAsync(cancellationToken).ConfigureAwait(false);
            Index(tx, job, Due, id, now + RecurringJobState.CheckInterval);
            return !open.IsCancelled;
        }
    }

    private static TransactionOptions WithoutReplicas(JobDefinition job)
        => new() { Durability = Durability.Memory, EvenIfFull = job.Options.FreesMemory };

    private static RecurringJobState WithSchedule(
        RecurringJobState? state,
        JobDefinition job,
        string? argument,
        string cron,
        string timeZone,
        DateTimeOffset now)
    {
        if (state is not null)
        {
            state.Reschedule(cron, timeZone, now);
            return state;
        }

        return new RecurringJobState
        {
            Name = job.Name,
            Argument = argument,
            Cron = cron,
            TimeZone = timeZone,
            HandledUntil = now,
        };
    }

    private bool NeedsRenewal(RecurringJobDeclaration? stored, JobDefinition job, DateTimeOffset now)
    {
        if (stored is null)
        {
            return true;
        }

        // An instance renews its own definition early, and replaces another one only after it has expired.
        var isOwn = stored == job.Declaration with { ExpiresAt = stored.ExpiresAt };
        var margin = isOwn ? IdleInterval * 10 : TimeSpan.Zero;
        return stored.ExpiresAt < now + margin;
    }

    // These indexes cannot be declared, because their scores depend on the clock and change without the record.
    private void Index(IRedisTransaction tx, JobDefinition job, string index, string id, DateTimeOffset? time)
        => ((Transaction)tx).Index(IndexKeyOf(job.Name, index), id, time?.ToUnixTimeMilliseconds());

    private Task<ChangeResult> ApplyAsync(
        JobDefinition job,
        string id,
        Action<RecurringJobState, DateTimeOffset>? change,
        ILease[] leases,
        CancellationToken cancellationToken)
    {
        var options = new TransactionOptions { Leases = leases, EvenIfFull = job.Options.FreesMemory };
        return CommitAsync(job, id, UpdateAsync, options, cancellationToken);

        Task<RecurringJobState?> UpdateAsync(IRedisTransaction tx, RecurringJobState? state, DateTimeOffset now)
        {
            if (state is null || change is null)
            {
                return Task.FromResult<RecurringJobState?>(null);
            }

            change(state, now);
            return Task.FromResult<RecurringJobState?>(state);
        }
    }

    /// <summary>Replaces a job with the result of a function, or removes it if the result is null.</summary>
    private async Task<ChangeResult> CommitAsync(
        JobDefinition job,
        string id,
        JobChange change,
        TransactionOptions options,
        CancellationToken cancellationToken)
    {
        UnitOfWork.Suppress();

        // If the change was applied although the call failed, a retry would have nothing to report.
        options.OnPossiblyApplied = uncertain => Report(job, id, ((ChangeResult)uncertain).State);
        var result = await store.TransactAsync(ReadAndWriteAsync, options, cancellationToken).ConfigureAwait(false);

        Report(job, id, result.State);
        return result;

        async Task<ChangeResult> ReadAndWriteAsync(IRedisTransaction tx)
        {
            var state = await tx.GetAsync<RecurringJobState>(id).ConfigureAwait(false);
            var now = await clock.NowAsync(cancellationToken).ConfigureAwait(false);
            var occurrence = state?.Open?.FirstToken;

            var changed = await change(tx, state, now).ConfigureAwait(false);
            Write(tx, job, id, changed, now);

            var endedOccurrence = changed?.Open?.FirstToken == occurrence ? null : occurrence;
            return new ChangeResult(Existed: state is not null, changed, endedOccurrence);
        }
    }

    private void Write(IRedisTransaction tx, JobDefinition job, string id, RecurringJobState? state, DateTimeOffset now)
    {
        if (state is null)
        {
            tx.Delete<RecurringJobState>(id);
        }
        else
        {
            tx.Set(id, state);
        }

        Index(tx, job, All, id, state is null ? null : DateTimeOffset.UnixEpoch);
        Index(tx, job, Due, id, state?.DueAt(now));
        Index(tx, job, Overdue, id, state?.AlarmAt(job.Options));
    }

    private void Report(JobDefinition job, string id, RecurringJobState? state)
    {
        foreach (var run in state?.Added ?? [])
        {
            // JobRunner logs a failure itself, together with its stack trace.
            if (run.Outcome is RecurringJobOutcome.Succeeded or RecurringJobOutcome.Failed)
            {
                continue;
            }

            var isGivenUp = run.Outcome == RecurringJobOutcome.GivenUp;
            logger.Log(
                isGivenUp ? LogLevel.Error : LogLevel.Warning,
                "The job {Job} of {Occurrence:O} has the outcome {Outcome}. {Reason}",
                id,
                run.Occurrence,
                run.Outcome,
                run.Error);
            if (isGivenUp || run.Outcome == RecurringJobOutcome.Skipped)
            {
                var outcome = isGivenUp ? "given_up" : "skipped";
                s_dropped.Add(1, new("redis.job.name", job.Name), new("redis.job.outcome", outcome));
            }
        }
    }

    /// <param name="Existed">Whether the job existed before the change.</param>
    /// <param name="State">The job after the change; null if it does not exist.</param>
    /// <param name="EndedOccurrence">
    /// The first fencing token of the occurrence that the change has ended, if any.
    /// </param>
    private sealed record ChangeResult(bool Existed, RecurringJobState? State, long? EndedOccurrence);
}

/// <summary>A job, and the time by which an index sorts it.</summary>
internal readonly record struct ScheduledJob(string Id, DateTimeOffset At);

/// <summary>Lets a trimmed application store jobs.</summary>
[JsonSerializable(typeof(RecurringJobState))]
[JsonSerializable(typeof(RecurringJobDeclaration))]
internal sealed partial class JobJson : JsonSerializerContext;
