using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>The current problems of jobs and leader services. Each one has a log entry and a metric, and degrades the health.</summary>
internal sealed class JobAlarms(TimeProvider clock, ILogger<JobAlarms> logger)
{
    private static readonly TimeSpan s_maxEnding = TimeSpan.FromSeconds(10);

    private static readonly UpDownCounter<long> s_count = CoordinationDiagnostics.Meter.CreateUpDownCounter<long>(
        "redis.job.alarms", "{alarm}", "Current problems of recurring jobs and leader services, such as overdue or stuck runs.");

    private readonly ConcurrentDictionary<Alarm, string> _raised = new();
    private readonly ILogger _logger = logger;

    public ICollection<string> Problems => _raised.Values;

    /// <summary>Creates an alarm that is not raised yet.</summary>
    /// <param name="name">The name of the job or lease, for the metric.</param>
    /// <param name="level">The level of the log entry.</param>
    public Alarm Create(string name, LogLevel level) => new(this, name, level);

    /// <summary>Waits until work has ended, and raises an alarm while it still runs 10 s after its cancellation. Never throws.</summary>
    public async Task WatchAsync(Task work, string name, string subject, CancellationToken cancellation)
    {
        await work.WaitAsync(cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await work.WaitAsync(s_maxEnding, clock, CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        using var alarm = Create(name, LogLevel.Error);
        alarm.Set(work.IsCompleted ? null
            : $"{subject} was cancelled but still runs, which blocks the next run. Check that the code observes its cancellation token.");
        await work.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>One possible problem. Disposing it clears it. Not safe for concurrent use.</summary>
    public sealed class Alarm(JobAlarms alarms, string name, LogLevel level) : IDisposable
    {
        /// <summary>Raises the alarm, or clears it if the problem is null. Logs only when the problem begins.</summary>
        public void Set(string? problem, Exception? exception = null)
        {
            var change = (problem is null ? 0 : 1) - (alarms._raised.ContainsKey(this) ? 1 : 0);
            if (problem is null)
            {
                alarms._raised.TryRemove(this, out _);
            }
            else
            {
                alarms._raised[this] = problem;
                alarms._logger.Log(change > 0 ? level : LogLevel.Debug, exception, "{Problem}", problem);
            }
            if (change != 0)
            {
                s_count.Add(change, new KeyValuePair<string, object?>("redis.job.name", name));
            }
        }

        public void Dispose() => Set(null);
    }
}
