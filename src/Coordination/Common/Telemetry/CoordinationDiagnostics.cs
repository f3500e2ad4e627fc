using System.Diagnostics;
using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination;

/// <summary>
/// Provides the spans and metrics of this library. Pass <see cref="Name"/> to the OpenTelemetry methods <c>AddSource</c> and
/// <c>AddMeter</c>.
/// </summary>
/// <remarks>
/// Names follow the OpenTelemetry conventions, and durations are in seconds. Values with high cardinality, such as lease names, are span
/// attributes but never metric tags.
/// </remarks>
public static class CoordinationDiagnostics
{
    /// <summary>The name of the activity source and the meter.</summary>
    public const string Name = "AspireRedis.Coordination";

    /// <summary>The name of an additional activity source, with a span for each Redis command and script. It is off by default.</summary>
    public const string CommandsName = "AspireRedis.Coordination.Commands";

    /// <summary>Gets the source of the spans for transactions, locks, events, jobs and failovers.</summary>
    public static ActivitySource ActivitySource { get; } = new(Name);

    internal static Meter Meter { get; } = new(Name);

    // In seconds. The default boundaries of OpenTelemetry are meant for milliseconds. A lock takes less than one, but a job or a
    // backlog can take hours.
    private static readonly InstrumentAdvice<double> s_durationBuckets = new()
    {
        HistogramBucketBoundaries =
        [
            0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30,
            60, 120, 300, 900, 1800, 3600, 3 * 3600, 8 * 3600, 24 * 3600,
        ],
    };

    internal static Histogram<double> Duration(string name, string description)
        => Meter.CreateHistogram(name, "s", description, tags: null, s_durationBuckets);

    /// <summary>Starts the span of an operation on Redis.</summary>
    internal static Activity? StartClientSpan(string name)
        => ActivitySource.StartSafely(name, ActivityKind.Client)?.SetTag("db.system.name", "redis");

    /// <summary>Starts a span that does not become the current one. End it with <see cref="EndDetached"/>.</summary>
    internal static Activity? StartDetached(string name, ActivityKind kind, Activity? parent, in TagList tags = default)
    {
        if (!ActivitySource.HasListeners())
        {
            return null;
        }
        var current = Activity.Current;
        Activity.Current = null;
        var span = ActivitySource.StartSafely(name, kind, parent?.Context ?? default, tags);
        TraceBaggage.Copy(parent, span);
        Activity.Current = current;
        return span;
    }

    /// <summary>Ends a span without changing the current one.</summary>
    internal static void EndDetached(this Activity? span)
    {
        if (span is not null)
        {
            var current = Activity.Current;
            span.StopSafely();
            Activity.Current = current;
        }
    }

    /// <summary>Passes the W3C trace context of a span, and its baggage with the listed keys, to <paramref name="add"/>.</summary>
    internal static void InjectTraceContext(this Activity? span, ICollection<string> baggageKeys, Action<string, string> add)
    {
        DistributedContextPropagator.Current.Inject(span, add, static (add, name, text) =>
        {
            if (name is "traceparent" or "tracestate")
            {
                ((Action<string, string>)add!)(name, text);
            }
        });
        if (span is not null && TraceBaggage.Format(span, baggageKeys) is { Length: > 0 } baggage)
        {
            add(TraceBaggage.Field, baggage);
        }
    }

    /// <summary>Records an exception on an activity, and marks the activity as failed.</summary>
    internal static void Fail(this Activity? activity, Exception exception)
    {
        activity?.AddException(exception);
        activity?.SetTag("error.type", exception.GetType().FullName);
        activity?.SetStatus(ActivityStatusCode.Error, exception.Message);
    }
}
