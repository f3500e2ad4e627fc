using System.Diagnostics.Metrics;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Reads and changes the records of jobs, and reports the occurrences that a change has dropped.</summary>
/// <remarks>
/// Each job name has three indexes: all its jobs, the times at which they are due, and the times at which they are overdue. An idle
/// instance reads only the beginning of the last two, so its cost does not depend on the number of jobs.
/// </remarks>
internal sealed class JobStore(
    IRedisStore store, IStorage storage, IMarkStore marks, RecordTypes records, IJobClock clock, IEnumerable<JobDefinition> jobs,
    ILogger<JobStore> logger)
{
    public const string Due = "due";
    public const string Overdue = "overdue";
    private const string All = "all";
    private const int PageSize = 100;

    private static readonly Counter<long> s_dropped = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.job.dropped", "{report}", "Occurrences of recurring jobs that were given up, and series of skipped occurrences.");

    public IReadOnlyList<JobDefinition> Jobs { get; } = [.. jobs];

    /// <summary>Gets the interval at which an idle instance checks each job name. It grows so that the total cost is constant.</summary>
    public TimeSpan IdleInterval => RecurringJobState.CheckInterval * Jobs.Count;

    public Task<RecurringJobState?> GetAsync(string id, CancellationToken cancellationToken)
        => store.GetAsync<RecurringJobState>(id, cancellationToken);

    public async Task<Page<RecurringJobStatus>> ListAsync(string name, string? cursor, CancellationToken cancellationToken)
    {
        var after = cursor is null ? null : IndexEntry.FromCursor(cursor);
        var entries = await storage.ListAsync(IndexKeyOf(name, All), after, PageSize + 1, descending: false, cancellationToken)
            .ConfigureAwait(false);
        var reads = entries.Take(PageSize).Select(entry => GetAsync(entry.Id, cancellationToken));
        var states = await Task.WhenAll(reads).ConfigureAwait(false);
        var next = entries.Length > PageSize ? entries[PageSize - 1].ToCursor() : null;
        return new([.. states.OfType<RecurringJobState>().Select(state => state.ToStatus())], next);
    }

    public string IndexKeyOf(string name, string index) => records.Of<RecurringJobState>().IndexKeyOf($"{name}:{index}", HashTag.Default);

    /// <summary>
    /// Returns the ids and times of the earliest jobs in the <see cref="Due"/> or <see cref="Overdue"/> index. Does not read the records.
    /// </summary>
    public async Task<(string Id, DateTimeOffset At)[]> FirstAsync(
        string name, string index, int count, CancellationToken cancellationToken)
        => Array.ConvertAll(
            await storage.ListAsync(IndexKeyOf(name, index), null, count, descending: false, cancellationToken).ConfigureAwait(false),
            entry => (entry.Id, DateTimeOffset.FromUnixTimeMilliseconds((long)entry.Score)));

    /// <summary>Stores or renews the definition of this instance, if that is necessary.</summary>
    /// <returns>The class of the definition that was in force before the call; null if there was none.</returns>
    public async Task<string?> DeclareAsync(JobDefinition job, bool isStarting, DateTimeOffset now, CancellationToken cancellationToken)
    {
        var stored = await store.GetAsync<RecurringJobDeclaration>(job.Name, cancellationToken).ConfigureAwait(false);
        var isOwn = stored == job.Declaration with { ExpiresAt = stored?.ExpiresAt ?? default };
        if (isStarting || stored is null || stored.ExpiresAt < (isOwn ? now + (IdleInterval * 10) : now))
        {
            await CommitAsync(job, job.Name, async (tx, state, time) =>
            {
                if (!isStarting && await tx.GetAsync<RecurringJobDeclaration>(job.Name).ConfigureAwait(false) != stored)
                {
                    return state;
                }
                tx.Set(job.Name, job.Declaration with { ExpiresAt = time + (IdleInterval * 15) });
                return job.Cron is null ? null : WithSchedule(state, job, null, job.Cron, job.Declaration.TimeZone, time);
            }, WithoutReplicas(job), cancellationToken).ConfigureAwait(false);
        }
        return stored?.ExpiresAt >= now ? stored.Class : null;
    }

    public Task SetAsync(JobDefinition job, string argument, string cron, string timeZone, CancellationToken cancellationToken)
        => CommitAsync(job, RecurringJobState.IdOf(job.Name, argument),
            (_, state, now) => Task.FromResult<RecurringJobState?>(WithSchedule(state, job, argument, cron, timeZone, now)),
            null, cancellationToken);

    /// <summary>Changes a job if it exists.</summary>
    /// <param name="job">The definition of the job.</param>
    /// <param name="id">The id of the job.</param>
    /// <param name="change">Receives the job and the current time; null to remove the job. It may be called several times.</param>
    /// <param name="lease">The lease that the change requires; null if there is none.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the job existed; otherwise, false.</returns>
    public Task<bool> ChangeAsync(JobDefinition job, string id, Action<RecurringJobState, DateTimeOffset>? change,
        ILease? lease = null, CancellationToken cancellationToken = default)
    {
        var options = new TransactionOptions { Leases = lease is null ? [] : [lease], EvenIfFull = job.Options.FreesMemory };
        return CommitAsync(job, id, (_, state, now) =>
        {
            if (state is not null)
            {
                change?.Invoke(state, now);
            }
            return Task.FromResult(change is null ? null : state);
        }, options, cancellationToken);
    }

    /// <summary>Marks an attempt as alive, so that other instances do not try to acquire its lease.</summary>
    /// <returns>false if the attempt must end, because it was cancelled or its job was removed; otherwise, true.</returns>
    public Task<bool> KeepAliveAsync(JobDefinition job, string id, long token, CancellationToken cancellationToken)
        => store.TransactAsync(async tx =>
        {
            if ((await tx.GetAsync<RecurringJobState>(id).ConfigureAwait(false))?.Open is not { } open || open.Token != token)
            {
                return false;
            }
            Index(tx, job, Due, id, await clock.NowAsync(cancellationToken).ConfigureAwait(false) + RecurringJobState.CheckInterval);
            return !open.IsCancelled;
        }, WithoutReplicas(job), cancellationToken);

    /// <summary>Creates the unit of work for one attempt of an occurrence.</summary>
    public UnitOfWork BeginAttempt(JobDefinition job, string id, OpenOccurrence open)
        => new(marks, MarksOf(job, id, open.FirstToken!.Value), lifetime: null) { MayExceedMemory = job.Options.FreesMemory };

    private static TransactionOptions WithoutReplicas(JobDefinition job)
        => new() { Durability = Durability.Memory, EvenIfFull = job.Options.FreesMemory };

    private static MarkKeys MarksOf(JobDefinition job, string id, long firstToken)
        => new(HashTag.Default, $"job:{job.Name}", $"{firstToken}:{id}") { Owner = id, Generation = firstToken };

    private static RecurringJobState WithSchedule(
        RecurringJobState? state, JobDefinition job, string? argument, string cron, string timeZone, DateTimeOffset now)
    {
        state?.Reschedule(cron, timeZone, now);
        return state ?? new() { Name = job.Name, Argument = argument, Cron = cron, TimeZone = timeZone, HandledUntil = now };
    }

    // These indexes cannot be declared, because their scores depend on the clock and change without the record.
    private void Index(IRedisTransaction tx, JobDefinition job, string index, string id, DateTimeOffset? time)
        => ((IRawTransaction)tx).Index(IndexKeyOf(job.Name, index), id, time?.ToUnixTimeMilliseconds());

    /// <summary>Replaces a job with the result of a function, or removes it if the result is null. Returns true if it existed.</summary>
    private async Task<bool> CommitAsync(
        JobDefinition job, string id, Func<IRedisTransaction, RecurringJobState?, DateTimeOffset, Task<RecurringJobState?>> change,
        TransactionOptions? options, CancellationToken cancellationToken)
    {
        UnitOfWork.Suppress();
        RecurringJobState? changed = null;
        try
        {
            var (existed, ended) = await store.TransactAsync(async tx =>
            {
                var state = await tx.GetAsync<RecurringJobState>(id).ConfigureAwait(false);
                var now = await clock.NowAsync(cancellationToken).ConfigureAwait(false);
                var firstToken = state?.Open?.FirstToken;
                // Each run of this function overwrites the variable, so it describes the run that is committed.
                changed = await change(tx, state, now).ConfigureAwait(false);
                if (changed is null)
                {
                    tx.Delete<RecurringJobState>(id);
                }
                else
                {
                    tx.Set(id, changed);
                }
                Index(tx, job, All, id, changed is null ? null : DateTimeOffset.UnixEpoch);
                Index(tx, job, Due, id, changed?.DueAt(now));
                Index(tx, job, Overdue, id, changed?.AlarmAt(job.Options));
                return (state is not null, changed?.Open?.FirstToken == firstToken ? null : firstToken);
            }, options, cancellationToken).ConfigureAwait(false);
            Report(job, id, changed);
            if (ended is not null)
            {
                await ReleaseMarksAsync(MarksOf(job, id, ended.Value)).ConfigureAwait(false);
            }
            return existed;
        }
        catch (CoordinationException e) when (e.Outcome != WriteOutcome.NotApplied)
        {
            // The change may have been applied, and a retry would then have nothing to report.
            Report(job, id, changed);
            throw;
        }
    }

    /// <summary>Lets the marks of an occurrence that has ended expire, and those that a crash has left of earlier ones.</summary>
    private async Task ReleaseMarksAsync(MarkKeys keys)
    {
        try
        {
            await Marks.AbandonAllAsync(marks, keys, CancellationToken.None).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            logger.LogDebug(e, "The marks of the job {Job} stay until its next occurrence has ended.", keys.Owner);
        }
    }

    private void Report(JobDefinition job, string id, RecurringJobState? state)
    {
        // JobRunner logs a failure itself, together with its stack trace.
        foreach (var run in state?.Added.Where(r => r.Outcome is not (RecurringJobOutcome.Succeeded or RecurringJobOutcome.Failed)) ?? [])
        {
            var isGivenUp = run.Outcome == RecurringJobOutcome.GivenUp;
            logger.Log(isGivenUp ? LogLevel.Error : LogLevel.Warning,
                "The job {Job} of {Occurrence:O} has the outcome {Outcome}. {Reason}", id, run.Occurrence, run.Outcome, run.Error);
            if (isGivenUp || run.Outcome == RecurringJobOutcome.Skipped)
            {
                s_dropped.Add(1, new("redis.job.name", job.Name), new("redis.job.outcome", isGivenUp ? "given_up" : "skipped"));
            }
        }
    }
}

/// <summary>Lets a trimmed application store jobs.</summary>
[JsonSerializable(typeof(RecurringJobState))]
[JsonSerializable(typeof(RecurringJobDeclaration))]
internal sealed partial class JobJson : JsonSerializerContext;
