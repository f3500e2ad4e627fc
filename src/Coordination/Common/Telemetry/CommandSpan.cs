using System.Diagnostics;

namespace AspireRedis.Coordination.Common;

/// <summary>
/// Creates the span of a script or command (https://opentelemetry.io/docs/specs/semconv/database/redis/), but only if there is a parent
/// span. Otherwise, each periodic check of a consumer group would start its own trace.
/// </summary>
internal static class CommandSpan
{
    private static readonly ActivitySource s_source = new(CoordinationDiagnostics.CommandsName);

    /// <summary>Gets a value indicating whether the caller is traced.</summary>
    public static bool IsWanted => CoordinationDiagnostics.ActivitySource.HasListeners() && Activity.Current is not null;

    public static Activity? Start(string name)
        => s_source.StartSafely(name, ActivityKind.Client)?.SetTag("db.system.name", "redis");

    /// <summary>Starts a span that is named after a script.</summary>
    public static Activity? StartScript(string script) => Start(script)
        ?.SetTag("db.operation.name", "EVALSHA").SetTag("db.stored_procedure.name", script);

    /// <summary>Builds a span's name from the commands that were sent during the span.</summary>
    public static void SetCommands(this Activity span, IEnumerable<string> commands)
    {
        var names = string.Join(' ', commands.Distinct());
        if (names.Length > 0)
        {
            span.DisplayName = names;
            span.SetTag("db.operation.name", names);
        }
    }
}
