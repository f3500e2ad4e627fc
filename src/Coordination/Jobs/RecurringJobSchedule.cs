using System.Diagnostics.Metrics;
using System.Globalization;
using AspireRedis.Coordination.Diagnostics;
using Cronos;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>The schedule of a recurring job.</summary>
/// <param name="Name">The name of the job.</param>
/// <param name="Cron">The cron expression.</param>
/// <param name="Options">The options.</param>
internal sealed record RecurringJobSchedule(string Name, CronExpression Cron, RecurringJobOptions Options)
{
    public static readonly Histogram<double> RunDuration = CoordinationDiagnostics.Duration(
        "redis.job.run.duration", "Duration of the runs of recurring jobs, by outcome.");

    public TimeZoneInfo TimeZone => Options.TimeZone;

    /// <summary>Gets the name of the lease.</summary>
    public string Lease => $"job:{Name}";

    /// <summary>Gets the key of the hash that stores the last occurrence, the last run and the requests of operators.</summary>
    public string Record => $"{Lease}:last";

    /// <summary>
    /// Returns the next occurrence to run after <paramref name="last"/>, or null if there is none. A missed occurrence is in the past.
    /// </summary>
    public DateTimeOffset? After(DateTimeOffset last, DateTimeOffset now)
        => Options.Missed switch
        {
            MissedOccurrences.Skip when last < now => Cron.GetNextOccurrence(now, TimeZone),
            MissedOccurrences.RunLatest when Cron.GetPreviousOccurrence(now, TimeZone, inclusive: true) is { } latest && latest > last
                => latest,
            _ => Cron.GetNextOccurrence(last, TimeZone),
        };

    /// <summary>Converts a time to the text that <see cref="Record"/> stores.</summary>
    public static string Text(DateTimeOffset time) => time.ToString("O", CultureInfo.InvariantCulture);

    /// <summary>Converts a value of <see cref="Record"/> to a time, or to null if the field is empty.</summary>
    public static DateTimeOffset? Time(RedisValue text)
        => text.IsNullOrEmpty ? null : DateTimeOffset.Parse((string)text!, CultureInfo.InvariantCulture);
}
