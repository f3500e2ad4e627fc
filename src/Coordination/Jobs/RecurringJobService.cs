using System.Diagnostics;
using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Runs a recurring job while this instance holds the lease. Redis stores the last occurrence and the number of its attempts, so that
/// another instance can continue.
/// </summary>
internal sealed class RecurringJobService<TJob>(
    RecurringJobSchedule schedule, ILease lease, IServiceScopeFactory scopes, RedisDeployment deployment, TimeProvider clock,
    ILogger<TJob> logger) : BackgroundService
    where TJob : class, IRecurringJob
{
    // The maximum sleep, so that the job soon notices a request of an operator or a change of the server's clock.
    private static readonly TimeSpan s_maxSleep = TimeSpan.FromSeconds(5);

    private static readonly RedisScript s_record = RedisScript.Load<RecurringJobSchedule>("record-run", repeatable: true);

    private readonly RecurringJobOptions _options = schedule.Options;
    private readonly bool _isFakeClock = IsFake(clock);
    private DateTimeOffset _serverTime;
    private long _serverTimeRead;

    /// <summary>
    /// Gets the time of the Redis server, which is the same for all instances. With their own clocks, an instance whose clock is a day
    /// ahead would record an occurrence of tomorrow, and no instance would run the job until then. A test's fake clock has priority.
    /// </summary>
    private DateTimeOffset Now => _isFakeClock ? clock.GetUtcNow() : _serverTime + clock.GetElapsedTime(_serverTimeRead);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        var record = await RecordAsync([], stoppingToken).ConfigureAwait(false);
        var (last, attempts) = (record.Last ?? Now, record.Attempts);
        // The first start is recorded too, so that the next instance knows which occurrences were missed.
        await RecordAsync(["occurrence", RecurringJobSchedule.Text(last), "attempts", attempts], stoppingToken).ConfigureAwait(false);
        if (schedule.After(last, Now) is null)
        {
            logger.LogWarning("The job {Job} has no further occurrence. It runs only on request.", schedule.Name);
        }
        while (true)
        {
            var now = Now;
            var isRetry = attempts > 0 && attempts < _options.MaxAttempts;
            var occurrence = (isRetry ? last : schedule.After(last, now)) ?? DateTimeOffset.MaxValue;
            if (await WaitUntilAsync(isRetry ? now + _options.RetryDelay : occurrence, stoppingToken).ConfigureAwait(false))
            {
                (last, attempts) = (occurrence, isRetry ? attempts + 1 : 1);
                attempts = await RunAsync(last, attempts, stoppingToken).ConfigureAwait(false) ? 0 : attempts;
            }
        }
    }

    /// <summary>
    /// Waits until a time. Returns false earlier or later if the job was paused or has run on request, because occurrences may have been
    /// missed meanwhile.
    /// </summary>
    private async Task<bool> WaitUntilAsync(DateTimeOffset time, CancellationToken cancellationToken)
    {
        while (true)
        {
            var record = await RecordAsync([], cancellationToken).ConfigureAwait(false);
            if (record.IsRequested)
            {
                await RunAsync(TimeZoneInfo.ConvertTime(Now, schedule.TimeZone), 0, cancellationToken).ConfigureAwait(false);
                return false;
            }
            var left = record.IsPaused ? s_maxSleep : time - Now;
            if (left <= TimeSpan.Zero)
            {
                return true;
            }
            // Timers ignore fractions of a millisecond.
            var sleep = left < s_maxSleep ? TimeSpan.FromMilliseconds(Math.Ceiling(left.TotalMilliseconds)) : s_maxSleep;
            await Task.Delay(sleep, clock, cancellationToken).ConfigureAwait(false);
            if (record.IsPaused)
            {
                return false;
            }
        }
    }

    /// <summary>Runs the job and records the run. Returns true if the job succeeded.</summary>
    /// <param name="occurrence">The scheduled time, or the current time if an operator requested the run.</param>
    /// <param name="attempt">The number of the attempt, or 0 if an operator requested the run. Such a run has no other attempt.</param>
    /// <param name="stopping">The token that is cancelled when the service stops.</param>
    private async Task<bool> RunAsync(DateTimeOffset occurrence, int attempt, CancellationToken stopping)
    {
        RedisValue[] reason = attempt == 0 ? ["requested", ""] : ["occurrence", RecurringJobSchedule.Text(occurrence), "attempts", attempt];
        // Recorded before the run, so that a crash counts as an attempt.
        await RecordAsync([.. reason, "started", RecurringJobSchedule.Text(Now), "duration", "", "error", ""], stopping)
            .ConfigureAwait(false);
        var start = clock.GetTimestamp();
        var error = await TryRunAsync(occurrence, attempt, stopping).ConfigureAwait(false);
        var duration = clock.GetElapsedTime(start).TotalSeconds;
        RecurringJobSchedule.RunDuration.Record(
            duration, new("redis.job.name", schedule.Name), new("redis.job.outcome", error is null ? "succeeded" : "failed"));
        RedisValue[] finished = attempt > 0 && error is null ? ["attempts", 0] : [];
        // Recorded even if the host is stopping. Otherwise, the next instance would repeat the run.
        await RecordAsync([.. finished, "duration", duration, "error", error?.Message ?? ""], CancellationToken.None).ConfigureAwait(false);
        return error is null;
    }

    /// <summary>Runs the job, and returns its exception if it fails.</summary>
    private async Task<Exception?> TryRunAsync(DateTimeOffset occurrence, int attempt, CancellationToken stopping)
    {
        using var activity = CoordinationDiagnostics.ActivitySource.StartActivity($"run {schedule.Name}");
        activity?.SetTag("redis.job.occurrence", RecurringJobSchedule.Text(occurrence));
        activity?.SetTag("redis.job.attempt", attempt);
        activity?.SetTag("redis.job.next_run", schedule.Cron.GetNextOccurrence(Now, schedule.TimeZone)?.ToString("O"));
        using var limit = new CancellationTokenSource(_options.TimeLimit, clock);
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(stopping, limit.Token);
        try
        {
            var scope = ScopedLease.CreateScope(scopes, lease);
            await using var disposal = scope.ConfigureAwait(false);
            var job = scope.ServiceProvider.GetRequiredService<TJob>();
            var ended = new TaskCompletionSource();
            // Started before the job, so that the log also shows a job that blocks its thread.
            var watch = LeaderService.LogIfEndlessAsync(
                ended.Task, $"The job {schedule.Name} with the time limit {_options.TimeLimit}", clock, logger, limit.Token);
            try
            {
                await job.RunAsync(occurrence, ending.Token).ConfigureAwait(false);
            }
            finally
            {
                ended.SetResult();
                await watch.ConfigureAwait(false);
            }
            return null;
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            activity.Fail(e);
            logger.LogError(e, "The job {Job} of {Occurrence:O} failed in attempt {Attempt} of {MaxAttempts}.", schedule.Name, occurrence,
                Math.Max(attempt, 1), attempt == 0 ? 1 : _options.MaxAttempts);
            return e;
        }
    }

    /// <summary>Writes fields and values, if there are any, and returns the current record.</summary>
    /// <exception cref="RedisServerException">Another instance has acquired the lease and runs the job.</exception>
    private async Task<(DateTimeOffset? Last, int Attempts, bool IsPaused, bool IsRequested)> RecordAsync(
        RedisValue[] fields, CancellationToken cancellationToken)
    {
        var reply = (RedisValue[])(await deployment.EvaluateAsync(
            s_record, [schedule.Record], [lease.FencingToken, .. fields], cancellationToken).ConfigureAwait(false))!;
        (_serverTime, _serverTimeRead) = (DateTimeOffset.UnixEpoch.AddMicroseconds((long)reply[4]), clock.GetTimestamp());
        return (RecurringJobSchedule.Time(reply[0]), (int)reply[1], !reply[2].IsNull, !reply[3].IsNullOrEmpty);
    }

    /// <summary>Returns true if a test controls the clock, including its timestamps. A wrong system clock has correct timestamps.</summary>
    private static bool IsFake(TimeProvider clock)
    {
        var before = Stopwatch.GetTimestamp();
        var timestamp = clock.GetTimestamp();
        return timestamp < before || timestamp > Stopwatch.GetTimestamp();
    }
}
