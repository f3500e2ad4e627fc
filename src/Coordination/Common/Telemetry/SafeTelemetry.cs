using System.Diagnostics;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>
/// Calls the application's loggers and listeners, and ignores their exceptions. They can still block, so cancel a token or
/// release a lease first.
/// </summary>
internal static class SafeTelemetry
{
    public static ILogger<T> CreateSafeLogger<T>(this ILoggerFactory loggers) => new SafeLogger<T>(loggers.CreateLogger<T>());

    public static void AddSafely(this Counter<long> counter, long value, in TagList tags)
        => IgnoreFailure((counter, value, tags), static call => call.counter.Add(call.value, call.tags));

    public static void AddSafely(this UpDownCounter<long> counter, long value, in TagList tags)
        => IgnoreFailure((counter, value, tags), static call => call.counter.Add(call.value, call.tags));

    public static void RecordSafely(this Histogram<double> histogram, double value, in TagList tags)
        => IgnoreFailure((histogram, value, tags), static call => call.histogram.Record(call.value, call.tags));

    /// <summary>Starts a span. Without a parent, it is a child of the current one. Returns null if a listener throws.</summary>
    public static Activity? StartSafely(
        this ActivitySource source,
        string name,
        ActivityKind kind = ActivityKind.Internal,
        ActivityContext parent = default,
        IEnumerable<KeyValuePair<string, object?>>? tags = null,
        IEnumerable<ActivityLink>? links = null,
        DateTimeOffset startTime = default)
    {
        try
        {
            return source.StartActivity(name, kind, parent, tags, links, startTime);
        }
        catch (Exception)
        {
            return null;
        }
    }

    public static void StopSafely(this Activity? span) => IgnoreFailure(span, static span => span?.Dispose());

    /// <summary>Returns a value for a using statement, which calls <see cref="StopSafely"/>.</summary>
    public static SpanEnd StopAtExit(this Activity? span) => new(span);

    public static void IgnoreFailure<TState>(TState state, Action<TState> report)
    {
        try
        {
            report(state);
        }
        catch (Exception)
        {
            // A log entry about this failure could fail in the same way.
        }
    }

    public readonly struct SpanEnd(Activity? span) : IDisposable
    {
        public void Dispose() => span.StopSafely();
    }
}
