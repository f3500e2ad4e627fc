using System.Text;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing;

/// <summary>Gives a test access to the jobs of one host.</summary>
/// <remarks>
/// The host's schedulers run as in production. A test cannot know when they have noticed a jump of the clock, so it
/// starts due jobs itself. It competes for their leases like another instance.
/// </remarks>
internal sealed class MemoryHost(
    MemoryState state,
    RecordTypes records,
    JobStore store,
    JobRunner runner,
    IRecurringJobs jobs)
    : IHostedService, IDisposable
{
    // Never disposed, because a stuck job may outlive the host.
    private readonly CancellationTokenSource _stopping = new();

    public IOutbox[] Outboxes { get; init; } = [];

    public bool HasStopped => _stopping.IsCancellationRequested;

    /// <summary>
    /// Gets the times at which jobs are due. A job that is due but may not start yet is tried again each second.
    /// </summary>
    public IEnumerable<DateTimeOffset> Deadlines
    {
        get
        {
            var nextTry = state.Now.AddSeconds(1);
            return ScheduledJobs().Select(job => job.DueAt > state.Now ? job.DueAt : nextTry);
        }
    }

    public Task StartAsync(CancellationToken cancellationToken)
    {
        state.Change(() => state.Hosts.Add(this));

        // This stores the jobs. Otherwise, a test could advance its clock first, and the jobs would miss their
        // occurrences.
        return jobs.ListAsync(cancellationToken);
    }

    public Task StopAsync(CancellationToken cancellationToken) => _stopping.CancelAsync();

    public void Dispose() => state.Change(() => _ = _stopping.CancelAsync());

    /// <summary>Returns an action that starts a due job; null if there is none.</summary>
    /// <param name="tried">
    /// The records of the jobs that were returned before. If such a job is unchanged, it may not start yet.
    /// </param>
    public Action? FindDueJob(HashSet<string> tried)
    {
        var dueJobs = ScheduledJobs()
            .Where(job => job.DueAt <= state.Now)
            .OrderBy(job => job.DueAt);
        foreach (var job in dueJobs)
        {
            var key = records.Of<RecurringJobState>().KeyOf(job.Id);
            var record = state.ValueOf(key).Value!.Value;
            if (tried.Add(Encoding.UTF8.GetString(record.Span)))
            {
                return () => Start(job);
            }
        }

        return null;
    }

    private void Start(ScheduledJob job)
    {
        _ = Background.Start(() => runner.RunAsync(job.Definition, job.Id, _stopping.Token, _stopping.Token));
    }

    private IEnumerable<ScheduledJob> ScheduledJobs()
    {
        if (HasStopped)
        {
            yield break;
        }

        foreach (var job in store.Jobs)
        {
            var indexKey = store.IndexKeyOf(job.Name, JobStore.Due);
            foreach (var (id, score) in state.Indexes.GetValueOrDefault(indexKey) ?? [])
            {
                yield return new ScheduledJob(job, id, DateTimeOffset.FromUnixTimeMilliseconds((long)score));
            }
        }
    }

    private sealed record ScheduledJob(JobDefinition Definition, string Id, DateTimeOffset DueAt);
}

/// <summary>Lets jobs start by the clock of the test.</summary>
internal sealed class MemoryJobClock(MemoryState state) : IJobClock
{
    public Task<DateTimeOffset> NowAsync(CancellationToken cancellationToken)
    {
        // Like Redis, this returns whole milliseconds. The index of due jobs has no finer times.
        var milliseconds = state.Clock.GetUtcNow().ToUnixTimeMilliseconds();
        return Task.FromResult(DateTimeOffset.FromUnixTimeMilliseconds(milliseconds));
    }
}
