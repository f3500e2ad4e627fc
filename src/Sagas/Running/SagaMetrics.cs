using System.Diagnostics;
using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination;

internal static class SagaMetrics
{
    private static readonly Histogram<double> s_duration = CoordinationDiagnostics.Duration(
        "redis.saga.step.duration", "Duration of the attempts of steps and their undos, by outcome.");

    public static void RecordAttempt(string saga, StepContext context, string outcome, TimeSpan duration)
    {
        var tags = new TagList
        {
            { "redis.saga.name", saga },
            { "redis.saga.step", context.Step },
            { "redis.saga.action", context.UndoReason is null ? "run" : "undo" },
            { "redis.saga.outcome", outcome },
        };
        s_duration.RecordSafely(duration.TotalSeconds, tags);
    }
}
