namespace AspireRedis.Coordination;

/// <inheritdoc cref="IRecurringJobs"/>
internal sealed class RecurringJobs(JobService service, JobStore store, IJobClock clock) : IRecurringJobs
{
    public async Task SetAsync(
        string name, string argument, string cron, TimeZoneInfo? timeZone = null, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(argument);
        var scheduler = await FindAsync(name, argument, cancellationToken).ConfigureAwait(false)
            ?? throw new ArgumentException($"This service has no job '{name}'. Add it with AddRecurringJob first.", nameof(name));
        var zone = (timeZone ?? scheduler.Job.Options.TimeZone).Id;
        _ = new CronSchedule(cron, zone, name);
        await store.SetAsync(scheduler.Job, argument, cron, zone, cancellationToken).ConfigureAwait(false);
        scheduler.Wake();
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

    private async Task<bool> ChangeAsync(string name, string? argument, Action<RecurringJobState, DateTimeOffset>? change,
        CancellationToken cancellationToken)
    {
        var scheduler = await FindAsync(name, argument, cancellationToken).ConfigureAwait(false);
        var id = RecurringJobState.IdOf(name, argument);
        var exists = scheduler is not null && await store.ChangeAsync(
            scheduler.Job, id, change, null, cancellationToken).ConfigureAwait(false);
        scheduler?.Wake();
        return exists;
    }

    private async Task<JobScheduler?> FindAsync(string name, string? argument, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        if (service.Schedulers.TryGetValue(name, out var scheduler) && argument is null)
        {
            // The scheduler may not have stored the job yet.
            var now = await clock.NowAsync(cancellationToken).ConfigureAwait(false);
            await store.DeclareAsync(scheduler.Job, isStarting: false, now, cancellationToken).ConfigureAwait(false);
        }
        return scheduler;
    }
}
