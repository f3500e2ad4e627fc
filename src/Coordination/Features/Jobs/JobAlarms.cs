using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>
/// The current problems of jobs and leader services. Each one has a log entry and a metric, and degrades the health.
/// </summary>
internal sealed class JobAlarms(TimeProvider clock, ILogger<JobAlarms> logger)
{
    private static readonly TimeSpan s_cancellationTimeout = TimeSpan.FromSeconds(10);

    private static readonly UpDownCounter<long> s_count = CoordinationDiagnostics.Meter.CreateUpDownCounter<long>(
        "redis.job.alarms",
        "{alarm}",
        "Current problems of recurring jobs and leader services, such as overdue or stuck runs.");

    private readonly ConcurrentDictionary<Alarm, Finding> _raised = new();
    private readonly ILogger _logger = logger;

    public ICollection<Finding> Findings => _raised.Values;

    /// <summary>Creates an alarm that is not raised yet.</summary>
    /// <param name="name">The name of the job or lease, for the metric.</param>
    /// <param name="level">The level of the log entry.</param>
    public Alarm Create(string name, LogLevel level) => new(this, name, level);

    /// <summary>
    /// Waits until work has ended, and raises an alarm while it still runs 10 s after its cancellation. Never throws.
    /// </summary>
    public async Task WatchAsync(Task work, string name, string subject, CancellationToken cancellation)
    {
        await work.WaitAsync(cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await work.WaitAsync(s_cancellationTimeout, clock, CancellationToken.None)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        using var alarm = Create(name, LogLevel.Error);
        if (!work.IsCompleted)
        {
            var text = $"{subject} was cancelled but still runs, which blocks the next run.";
            alarm.Raise(new Finding(FindingSeverity.Warning, "Failing", $"ignored-cancellation:{name}", text)
            {
                Remedy = "Check that the code observes its cancellation token.",
            });
        }

        await work.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>One possible problem. Disposing it clears it. Safe for concurrent use.</summary>
    public sealed class Alarm(JobAlarms alarms, string name, LogLevel level) : IDisposable
    {
        /// <summary>Raises the alarm. If it is already raised, the log entry has the level Debug.</summary>
        public void Raise(Finding problem, Exception? exception = null)
        {
            var isNew = alarms._raised.TryAdd(this, problem);
            if (alarms._raised.TryGetValue(this, out var earlier))
            {
                alarms._raised.TryUpdate(this, problem, earlier);
            }

            alarms._logger.Log(isNew ? level : LogLevel.Debug, exception, "{Problem}", problem.ToString());
            if (isNew)
            {
                Count(1);
            }
        }

        /// <summary>Raises the alarm or, if the problem is null, clears it.</summary>
        public void Set(Finding? problem)
        {
            if (problem is null)
            {
                Clear();
                return;
            }

            Raise(problem);
        }

        public void Clear()
        {
            if (alarms._raised.TryRemove(this, out _))
            {
                Count(-1);
            }
        }

        public void Dispose() => Clear();

        private void Count(int change)
            => s_count.AddSafely(change, [new("redis.job.name", name)]);
    }
}
