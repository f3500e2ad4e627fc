using System.Diagnostics;
using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination;

internal static class ProcessMetrics
{
    private static readonly Histogram<double> s_duration = CoordinationDiagnostics.Duration(
        "redis.process.step.duration", "Duration of the attempts of steps and their undos, by outcome.");

    public static void RecordAttempt(string process, StepContext context, string outcome, TimeSpan duration)
    {
        var tags = new TagList
        {
            { "redis.process.name", process },
            { "redis.process.step", context.Step },
            { "redis.process.action", context.UndoReason is null ? "run" : "undo" },
            { "redis.process.outcome", outcome },
        };
        s_duration.Record(duration.TotalSeconds, tags);
    }
}
