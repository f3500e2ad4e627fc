namespace AspireRedis.Coordination;

/// <inheritdoc cref="IRecurringJobs"/>
internal sealed class RecurringJobs(JobService service, JobStore store) : IRecurringJobs
{
    /// <summary>
    /// Gets or sets the jobs that the page for operators controls, although this instance does not run them.
    /// </summary>
    public IEnumerable<JobDefinition> OfOtherServices { get; set; } = [];

    public async Task SetAsync(
        string name,
        string argument,
        string cron,
        TimeZoneInfo? timeZone = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(argument);

        var job = await FindAsync(name, argument, cancellationToken).ConfigureAwait(false);
        if (job is null)
        {
            throw new ArgumentException(
                $"This service has no job '{name}'. Add it with AddRecurringJob first.",
                nameof(name));
        }

        var zone = (timeZone ?? job.Options.TimeZone).Id;
        CronSchedule.Check(cron, zone);

        // An instance of an earlier release could not read a stored expression that ends with a line break.
        var trimmed = cron.Trim();
        await store.ChangeAsync(job, argument, (state, now) => state.Reschedule(trimmed, zone, now), leases: [], cancellationToken)
            .ConfigureAwait(false);
    }

    public Task<bool> RemoveAsync(string name, string argument, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(argument);
        return ChangeAsync(name, argument, (state, _) => state.Remove(keepsPause: false), cancellationToken);
    }

    public async Task<RecurringJobStatus?> GetAsync(
        string name,
        string? argument = null,
        CancellationToken cancellationToken = default)
    {
        var job = await FindAsync(name, argument, cancellationToken).ConfigureAwait(false);
        if (job is null)
        {
            return null;
        }

        var state = await store.GetAsync(job, argument, cancellationToken).ConfigureAwait(false);
        return state.Exists ? state.ToStatus() : null;
    }

    public async Task<IReadOnlyList<RecurringJobStatus>> ListAsync(CancellationToken cancellationToken = default)
    {
        var reads = store.Jobs.Select(job => GetAsync(job.Name, argument: null, cancellationToken));
        var statuses = await Task.WhenAll(reads).ConfigureAwait(false);
        return [.. statuses.OfType<RecurringJobStatus>()];
    }

    public Task<Page<RecurringJobStatus>?> ListByNameAsync(
        string name,
        string? cursor = null,
        CancellationToken cancellationToken = default)
        => SearchAsync(name, text: "", cursor, cancellationToken);

    /// <inheritdoc cref="JobStore.SearchAsync"/>
    public async Task<Page<RecurringJobStatus>?> SearchAsync(string name, string text, string? cursor, CancellationToken cancellationToken)
    {
        var job = await FindAsync(name, argument: null, cancellationToken).ConfigureAwait(false);
        if (job is null)
        {
            return null;
        }

        var page = await store.SearchAsync(job, text, cursor, cancellationToken).ConfigureAwait(false);
        return new([.. page.Items.Select(state => state.ToStatus())], page.Next);
    }

    /// <summary>Returns the findings about the jobs with one name. It sees failed attempts only in their first page.</summary>
    public async Task<IEnumerable<Finding>> ExamineAsync(string name, CancellationToken cancellationToken)
    {
        if (await FindAsync(name, argument: null, cancellationToken).ConfigureAwait(false) is not { } job)
        {
            return [];
        }

        var overdue = await store.ListOverdueAsync(job, cancellationToken).ConfigureAwait(false);
        var indexedAsPaused = await store.ListPausedAsync(job, cancellationToken).ConfigureAwait(false);
        var page = await store.ListAsync(job, cursor: null, cancellationToken).ConfigureAwait(false);
        var failed = page.Items.Where(state => state is { Open.Token: 0, History: [{ Outcome: RecurringJobOutcome.Failed }, ..] });
        var paused = page.Items.Where(state => state.IsPaused).Select(IdOf).Union(indexedAsPaused);
        return JobFindings.Of(name, overdue, [.. failed.Select(IdOf)], [.. paused]);

        string IdOf(RecurringJobState state) => job.IdOf(state.Argument);
    }

    public Task<bool> RunNowAsync(string name, string? argument = null, CancellationToken cancellationToken = default)
        => ChangeAsync(name, argument, (state, now) => state.RequestedAt ??= now, cancellationToken);

    public Task<bool> CancelAsync(string name, string? argument = null, CancellationToken cancellationToken = default)
        => ChangeAsync(name, argument, (state, now) => state.Cancel(now), cancellationToken);

    public Task<bool> PauseAsync(string name, string? argument = null, CancellationToken cancellationToken = default)
        => ChangeAsync(name, argument, (state, _) => state.IsPaused = true, cancellationToken);

    public Task<bool> ResumeAsync(string name, string? argument = null, CancellationToken cancellationToken = default)
        => ChangeAsync(name, argument, (state, _) => state.IsPaused = false, cancellationToken);

    public async Task<bool> ChangeAsync(string name, string? argument, JobChange change, CancellationToken cancellationToken)
    {
        var job = await FindAsync(name, argument, cancellationToken).ConfigureAwait(false);
        if (job is null)
        {
            return false;
        }

        var existed = false;
        await store.ChangeAsync(job, argument, ChangeIfExists, leases: [], cancellationToken).ConfigureAwait(false);
        return existed;

        void ChangeIfExists(RecurringJobState state, DateTimeOffset now)
        {
            existed = state.Exists;
            if (existed)
            {
                change(state, now);
            }
        }
    }

    private async Task<JobDefinition?> FindAsync(string name, string? argument, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);

        var monitor = service.Monitors.FirstOrDefault(candidate => candidate.Job.Name == name);
        if (monitor is null)
        {
            return OfOtherServices.FirstOrDefault(job => job.Name == name);
        }

        if (argument is null)
        {
            // The monitor may not have stored the job yet.
            await monitor.TryClaimNameAsync(cancellationToken).ConfigureAwait(false);
        }

        return monitor.Job;
    }
}
