using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <inheritdoc cref="IRecurringJobs"/>
internal sealed class RecurringJobs(RedisDeployment deployment, IEnumerable<RecurringJobSchedule> schedules, TimeProvider clock)
    : IRecurringJobs
{
    public async Task<IReadOnlyList<RecurringJobStatus>> ListAsync(CancellationToken cancellationToken = default)
        => await Task.WhenAll(schedules.Select(schedule => DescribeAsync(schedule, cancellationToken))).ConfigureAwait(false);

    public Task<bool> RunNowAsync(string name, CancellationToken cancellationToken = default)
        => ChangeAsync(name, (database, record) => database.HashSetAsync(record, "requested", 1), cancellationToken);

    public Task<bool> PauseAsync(string name, CancellationToken cancellationToken = default)
        => ChangeAsync(name, (database, record) => database.HashSetAsync(record, "paused", 1), cancellationToken);

    public Task<bool> ResumeAsync(string name, CancellationToken cancellationToken = default)
        => ChangeAsync(name, (database, record) => database.HashDeleteAsync(record, "paused"), cancellationToken);

    private async Task<bool> ChangeAsync(string name, Func<IDatabase, RedisKey, Task<bool>> change, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        if (schedules.FirstOrDefault(schedule => schedule.Name == name) is not { } found)
        {
            return false;
        }
        await deployment.RunAsync(found.Record, database => change(database, found.Record), repeatable: true, cancellationToken)
            .ConfigureAwait(false);
        return true;
    }

    private async Task<RecurringJobStatus> DescribeAsync(RecurringJobSchedule schedule, CancellationToken cancellationToken)
    {
        var record = await deployment.RunAsync(
            schedule.Record, database => database.HashGetAsync(schedule.Record, ["paused", "started", "duration", "error"]),
            repeatable: true, cancellationToken).ConfigureAwait(false);
        var isPaused = !record[0].IsNull;
        return new RecurringJobStatus(
            schedule.Name, isPaused, isPaused ? null : schedule.Cron.GetNextOccurrence(clock.GetUtcNow(), schedule.TimeZone),
            RecurringJobSchedule.Time(record[1]) is { } started
                ? new RecurringJobRun(started, record[2].IsNullOrEmpty ? null : TimeSpan.FromSeconds((double)record[2]),
                    record[3].IsNullOrEmpty ? null : (string?)record[3])
                : null);
    }
}
