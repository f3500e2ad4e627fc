using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Changes a job inside a transaction.</summary>
internal delegate void JobChange(RecurringJobState state, DateTimeOffset now);

/// <summary>Reads and changes the records of jobs, and reports the occurrences that a change has dropped.</summary>
/// <remarks>
/// Each change also updates the job's timer, so a job with an upcoming occurrence always has one valid event in the
/// queue. Each job name has two indexes: all its jobs, and the times at which they are overdue. A paused job that cannot
/// become overdue is at the end of the latter, where the page for operators finds it without reading all jobs.
/// </remarks>
internal sealed class JobStore(RedisStore store, IJobClock clock, IReadOnlyList<JobDefinition> jobs, ILogger logger)
{
    private const string Overdue = "overdue";
    private const string All = "all";
    private const int PageSize = 100;
    private const int MaxSearched = 2000;
    private const int MaxNamedInAlarm = 3;

    // This score is stored. It is the last millisecond of the year 9999.
    private const long PausedScore = 253_402_300_799_999;

    private static readonly Counter<long> s_dropped = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.job.dropped",
        "{report}",
        "Occurrences of recurring jobs that were given up, and series of skipped occurrences.");

    // While a dependency is down, the job of every argument fails.
    private readonly ThrottledLogger _failureLogger = new(logger, "unsuccessful runs of jobs", store.Clock);

    public IReadOnlyList<JobDefinition> Jobs => jobs;

    /// <summary>Occurs when the jobs that run in this instance should check whether they were cancelled.</summary>
    public event Func<Task>? CancellationCheckRequested;

    public IJobClock Clock => clock;

    /// <summary>
    /// Gets the interval at which an instance checks each job name. It grows so that the total cost is constant.
    /// </summary>
    public TimeSpan CheckInterval => TimeSpan.FromSeconds(5) * Jobs.Count;

    /// <summary>Lets an in-memory test apply cancellations at once, instead of at the next periodic check.</summary>
    public async Task CheckCancellationsAsync()
    {
        foreach (var checkAsync in Delegate.EnumerateInvocationList(CancellationCheckRequested))
        {
            // The check throws if the job has finished in the meantime. Nothing is left to cancel then.
            await checkAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    public async Task<RecurringJobState> GetAsync(JobDefinition job, string? argument, CancellationToken cancellationToken)
    {
        var state = await store.GetAsync<RecurringJobState>(job.IdOf(argument), cancellationToken).ConfigureAwait(false);
        return Identify(state, job, argument);
    }

    /// <summary>Returns true if a job no longer needs an event.</summary>
    /// <remarks>A transaction waits for the replicas. After a plain read, a failover could make the job need the event again.</remarks>
    public async Task<bool> IsObsoleteAsync(JobDefinition job, JobEvent due, CancellationToken cancellationToken)
    {
        var id = job.IdOf(due.Argument);
        var state = await store.TransactAsync(tx => tx.GetAsync<RecurringJobState>(id), options: null, cancellationToken)
            .ConfigureAwait(false);
        return state?.EventTag != due.Tag;
    }

    public Task<Page<RecurringJobState>> ListAsync(JobDefinition job, string? cursor, CancellationToken cancellationToken)
        => SearchAsync(job, text: "", cursor, cancellationToken);

    /// <summary>Lists the jobs whose argument contains a text, ignoring case. A page can be empty although another one follows.</summary>
    public async Task<Page<RecurringJobState>> SearchAsync(
        JobDefinition job,
        string text,
        string? cursor,
        CancellationToken cancellationToken)
    {
        var after = cursor is null ? null : IndexEntry.FromCursor(cursor);
        var count = text.Length == 0 ? PageSize : MaxSearched;
        var entries = await store.Storage
            .ListAsync(IndexKeyOf(job, All), after, count + 1, descending: false, cancellationToken)
            .ConfigureAwait(false);

        var matches = entries.Take(count)
            .Where(entry => entry.Id.Contains(text, StringComparison.OrdinalIgnoreCase))
            .Take(PageSize)
            .ToList();
        var reads = matches.Select(entry => GetAsync(job, ArgumentOf(entry), cancellationToken));
        var states = await Task.WhenAll(reads).ConfigureAwait(false);
        var last = matches.Count == PageSize ? matches[^1] : entries.ElementAtOrDefault(count - 1);
        var hasMore = last is not null && last != entries[^1];
        return new([.. states.Where(state => state.Exists)], hasMore ? last!.ToCursor() : null);
    }

    /// <summary>Returns the ids of the first jobs whose <see cref="RecurringJobState.AlarmAt"/> has passed.</summary>
    public async Task<OverdueJob[]> ListOverdueAsync(JobDefinition job, CancellationToken cancellationToken)
    {
        var now = await clock.NowAsync(cancellationToken).ConfigureAwait(false);
        var entries = await store.Storage
            .ListAsync(IndexKeyOf(job, Overdue), null, MaxNamedInAlarm, descending: false, cancellationToken)
            .ConfigureAwait(false);
        var overdue = entries.Where(entry => entry.Score <= now.ToUnixTimeMilliseconds());
        var reads = overdue.Select(entry => GetAsync(job, ArgumentOf(entry), cancellationToken));
        var states = await Task.WhenAll(reads).ConfigureAwait(false);
        return Array.ConvertAll(states, state => state.ExplainAlarm());
    }

    /// <summary>Returns the ids of some paused jobs. It omits those that an older release has paused.</summary>
    public async Task<string[]> ListPausedAsync(JobDefinition job, CancellationToken cancellationToken)
    {
        var entries = await store.Storage
            .ListAsync(IndexKeyOf(job, Overdue), null, PageSize, descending: true, cancellationToken)
            .ConfigureAwait(false);
        return [.. entries.Where(entry => entry.Score >= PausedScore).Select(entry => job.IdOf(ArgumentOf(entry)))];
    }

    /// <summary>Stores or renews the definition of this instance, if that is necessary.</summary>
    /// <returns>The class of the definition that was in force before the call; null if there was none.</returns>
    public async Task<string?> SaveDeclarationAsync(JobDefinition job, bool isStarting, CancellationToken cancellationToken)
    {
        var now = await clock.NowAsync(cancellationToken).ConfigureAwait(false);
        var stored = await store.GetAsync<RecurringJobDeclaration>(job.Name, cancellationToken).ConfigureAwait(false);
        if (isStarting || NeedsRenewal(stored, job, now))
        {
            var options = new RedisTransactionOptions { Durability = Durability.Memory, EvenIfFull = job.Options.FreesMemory };
            await CommitAsync(ReplaceAsync, options, cancellationToken).ConfigureAwait(false);
        }

        return stored?.ExpiresAt >= now ? stored.Class : null;

        async Task<RecurringJobState> ReplaceAsync(Transaction tx)
        {
            if (!isStarting && await tx.GetAsync<RecurringJobDeclaration>(job.Name).ConfigureAwait(false) != stored)
            {
                // Another instance has replaced the definition in the meantime.
                return new RecurringJobState();
            }

            tx.Set(job.Name, job.Declaration with { ExpiresAt = now + (CheckInterval * 5) });
            return await ApplyAsync(tx, job, argument: null, Schedule, cancellationToken).ConfigureAwait(false);
        }

        void Schedule(RecurringJobState state, DateTimeOffset time)
        {
            if (job.Cron is null)
            {
                state.Remove(keepsPause: true);
                return;
            }

            state.Reschedule(job.Cron, job.Declaration.TimeZone, time);
        }
    }

    /// <summary>Adds, changes or removes a job, and returns its new state. The function may run several times.</summary>
    public Task<RecurringJobState> ChangeAsync(
        JobDefinition job,
        string? argument,
        JobChange change,
        ILease[] leases,
        CancellationToken cancellationToken)
    {
        var options = new RedisTransactionOptions { Leases = leases, EvenIfFull = job.Options.FreesMemory };
        return CommitAsync(tx => ApplyAsync(tx, job, argument, change, cancellationToken), options, cancellationToken);
    }

    private static string? ArgumentOf(IndexEntry entry) => entry.Id.Length == 0 ? null : entry.Id;

    /// <summary>Adds the name and the argument, which only the key contains. A missing record becomes a job that does not exist.</summary>
    private static RecurringJobState Identify(RecurringJobState? state, JobDefinition job, string? argument)
    {
        state ??= new RecurringJobState();
        state.Name = job.Name;
        state.Argument = argument;
        return state;
    }

    /// <summary>Replaces the timer of a job. Unless an occurrence has started, earlier events become obsolete.</summary>
    private static Change ReplaceTimer(JobDefinition job, string member, RecurringJobState state)
    {
        var stream = job.Stream.Parts[0].Key;
        var dueAt = state.Open?.StartedAt ?? state.DueAt();
        if (dueAt is null)
        {
            state.EventTag = null;
            return new Change.Unschedule(stream, member);
        }

        // An occurrence that has started keeps its tag, so that its final commit cannot take effect twice.
        if (state.Open is null)
        {
            state.EventTag = JobEvent.NewTag();
        }

        var fields = new JobEvent(state.EventTag!, state.Argument).ToFields();
        return new Change.Schedule(stream, member, fields, dueAt.Value, Delay: null);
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
        => store.Records.Of<RecurringJobState>().IndexKeyOf($"{job.Name}:{index}", HashTag.Default);

    private async Task<RecurringJobState> CommitAsync(
        Func<Transaction, Task<RecurringJobState>> function,
        RedisTransactionOptions options,
        CancellationToken cancellationToken)
    {
        RecurringJobState? sent = null;
        try
        {
            var state = await store.RunSystemAsync(RememberAsync, options, cancellationToken).ConfigureAwait(false);
            Report(state);
            return state;
        }
        catch (CoordinationException e) when (e.Outcome != WriteOutcome.NotApplied && sent is not null)
        {
            // If the change was applied although the call failed, a retry would have nothing to report.
            Report(sent);
            throw;
        }

        async Task<RecurringJobState> RememberAsync(Transaction tx)
        {
            sent = await function(tx).ConfigureAwait(false);
            return sent;
        }
    }

    private async Task<RecurringJobState> ApplyAsync(
        Transaction tx,
        JobDefinition job,
        string? argument,
        JobChange change,
        CancellationToken cancellationToken)
    {
        var id = job.IdOf(argument);
        var stored = await tx.GetAsync<RecurringJobState>(id).ConfigureAwait(false);
        var now = await clock.NowAsync(cancellationToken).ConfigureAwait(false);
        var state = Identify(stored, job, argument);
        var existed = state.Exists;
        var formerDueAt = state.DueAt();
        change(state, now);
        if (!existed && !state.Exists)
        {
            return state;
        }

        var member = argument ?? "";
        if (state.HasLostEvent || !state.KeepsEvent(formerDueAt))
        {
            tx.Add(ReplaceTimer(job, member, state), layout: null);
        }

        tx.Index(IndexKeyOf(job, All), member, state.Exists ? 0 : null);
        long? scoreWithoutAlarm = state is { Exists: true, IsPaused: true } ? PausedScore : null;
        tx.Index(IndexKeyOf(job, Overdue), member, state.AlarmAt(job.Options)?.ToUnixTimeMilliseconds() ?? scoreWithoutAlarm);
        if (state.Exists || state.IsPaused)
        {
            tx.Set(id, state);
        }
        else
        {
            tx.Delete<RecurringJobState>(id);
        }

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
            var isDropped = isGivenUp || run.Outcome == RecurringJobOutcome.Skipped;
            var runLogger = isDropped ? logger : _failureLogger;
            runLogger.Log(
                isGivenUp || run.Outcome == RecurringJobOutcome.Failed ? LogLevel.Error : LogLevel.Warning,
                "The job {Job} of {Occurrence:O} has the outcome {Outcome}. {Reason}",
                RecurringJobState.IdOf(state.Name, state.Argument),
                run.Occurrence,
                run.Outcome,
                run.Error);
            if (isDropped)
            {
                var outcome = isGivenUp ? "given_up" : "skipped";
                s_dropped.AddSafely(1, [new("redis.job.name", state.Name), new("redis.job.outcome", outcome)]);
            }
        }
    }
}
