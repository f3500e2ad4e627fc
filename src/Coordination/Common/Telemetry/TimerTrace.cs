using System.Diagnostics;

namespace AspireRedis.Coordination;

/// <summary>Ends a trace at its second timer. Otherwise, a handler that keeps setting its timer would make an endless trace.</summary>
/// <remarks>
/// The W3C trace state records that a trace has passed a timer. Later spans inherit it, so this also works if the loop leads through an
/// ordinary event or another service.
/// </remarks>
internal static class TimerTrace
{
    private const string AfterTimer = "aspireredis=timer";
    private const string NewTrace = "aspireredis=new-trace";

    /// <summary>Changes the trace state of the span that sets a timer. The timer's entry stores this state.</summary>
    public static void MarkTimer(Activity? send)
    {
        if (send is null)
        {
            return;
        }

        var state = send.TraceStateString;
        if (Has(state, AfterTimer))
        {
            send.TraceStateString = NewTrace;
            return;
        }

        send.TraceStateString = string.IsNullOrEmpty(state) ? AfterTimer : $"{AfterTimer},{state}";
    }

    /// <summary>Returns true if the handler of a producer's event must start a new trace.</summary>
    public static bool EndsAt(ActivityContext producer) => Has(producer.TraceState, NewTrace);

    /// <summary>Records that a new trace begins with a timer, so that the next timer ends it.</summary>
    public static void MarkNewTrace(Activity? root) => root?.TraceStateString = AfterTimer;

    private static bool Has(string? state, string member) => state?.Contains(member, StringComparison.Ordinal) == true;
}
