namespace AspireRedis.Coordination;

/// <inheritdoc cref="IRecurringJobs"/>
internal sealed class RecurringJobs(JobService service, JobStore store, IJobClock clock) : IRecurringJobs
{
    /// <summary>Gets or sets the jobs that the page for operators controls, although this process does not run them.</summary>
    public IEnumerable<JobDefinition> OfOtherServices { get; set; } = [];

    public async Task SetAsync(
        string name, string argument, string cron, TimeZoneInfo? timeZone = null, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(argument);
        var job = await FindAsync(name, argument, cancellationToken).ConfigureAwait(false)
            ?? throw new ArgumentException($"This service has no job '{name}'. Add it with AddRecurringJob first.", nameof(name));
        var zone = (timeZone ?? job.Options.TimeZone).Id;
        _ = new CronSchedule(cron, zone, name);
        await store.SetAsync(job, argument, cron, zone, cancellationToken).ConfigureAwait(false);
        service.Schedulers.GetValueOrDefault(name)?.Wake();
    }

    public Task<bool> RemoveAsync(string name, string argument, CancellationToken cancellationToken = default)
        => ChangeAsync(name, argument ?? throw new ArgumentNullException(nameof(argument)), null, cancellationToken);

    public async Task<RecurringJobStatus?> GetAsync(string name, string? argument = null, CancellationToken cancellationToken = default)
        => await FindAsync(name, argument, cancellationToken).ConfigureAwait(false) is null ? null
            : (await store.GetAsync(RecurringJobState.IdOf(name, argument), cancellationToken).ConfigureAwait(false))?.ToStatus();

    public async Task<IReadOnlyList<RecurringJobStatus>> ListAsync(CancellationToken cancellationToken = default)
        => [.. (await Task.WhenAll(store.Jobs.Select(job => GetAsync(job.Name, null, cancellationToken))).ConfigureAwait(false))
            .OfType<RecurringJobStatus>()];

    public async Task<Page<RecurringJobStatus>?> ListByNameAsync(
        string name, string? cursor = null, CancellationToken cancellationToken = default)
        => await FindAsync(name, null, cancellationToken).ConfigureAwait(false) is not null
            ? await store.ListAsync(name, cursor, cancellationToken).ConfigureAwait(false) : null;

    public Task<bool> RunNowAsync(string name, string? argument = null, CancellationToken cancellationToken = default)
        => ChangeAsync(name, argument, (state, now) => state.RequestedAt ??= now, cancellationToken);

    public Task<bool> CancelAsync(string name, string? argument = null, CancellationToken cancellationToken = default)
        => ChangeAsync(name, argument, (state, now) => state.Cancel(now), cancellationToken);

    public Task<bool> PauseAsync(string name, string? argument = null, CancellationToken cancellationToken = default)
        => ChangeAsync(name, argument, (state, _) => state.IsPaused = true, cancellationToken);

    public Task<bool> ResumeAsync(string name, string? argument = null, CancellationToken cancellationToken = default)
        => ChangeAsync(name, argument, (state, _) => state.IsPaused = false, cancellationToken);

    public async Task<bool> ChangeAsync(
        string name, string? argument, Action<RecurringJobState, DateTimeOffset>? change, CancellationToken cancellationToken)
    {
        var job = await FindAsync(name, argument, cancellationToken).ConfigureAwait(false);
        var id = RecurringJobState.IdOf(name, argument);
        var exists = job is not null && await store.ChangeAsync(job, id, change, null, cancellationToken).ConfigureAwait(false);
        service.Schedulers.GetValueOrDefault(name)?.Wake();
        return exists;
    }

    private async Task<JobDefinition?> FindAsync(string name, string? argument, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        if (!service.Schedulers.TryGetValue(name, out var scheduler))
        {
            return OfOtherServices.FirstOrDefault(job => job.Name == name);
        }
        if (argument is null)
        {
            // The scheduler may not have stored the job yet.
            var now = await clock.NowAsync(cancellationToken).ConfigureAwait(false);
            await store.DeclareAsync(scheduler.Job, isStarting: false, now, cancellationToken).ConfigureAwait(false);
        }
        return scheduler.Job;
    }
}
