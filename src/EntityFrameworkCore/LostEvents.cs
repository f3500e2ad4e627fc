using AspireRedis.Coordination;
using Microsoft.Extensions.Logging;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Raises the alarm for events of one outbox that were discarded although data was saved. Safe for concurrent use.</summary>
internal sealed class LostEvents(Outbox outbox)
{
    private static readonly TimeSpan s_alarmPeriod = TimeSpan.FromMinutes(15);

    private volatile Alarm? _latest;
    private string? _untaken;

    /// <summary>Gets the text for the health check; null if no event was lost recently.</summary>
    public string? Problem => _latest is { } alarm && outbox.Now - alarm.At < s_alarmPeriod.TotalMilliseconds ? alarm.Text : null;

    /// <inheritdoc cref="IOutbox.TakeLoss"/>
    public string? Take() => Interlocked.Exchange(ref _untaken, null);

    /// <summary>Reports events, and the contexts that have saved data.</summary>
    public void Report(OutboxEvent[] rows, IReadOnlyCollection<Type> writers)
    {
        var remedy = writers.Any(outbox.ContextType.IsAssignableFrom)
            ? "Call SaveChanges after Publish. An interceptor must publish in SavingChanges, not in SavedChanges."
            : "Publish on the context that saves the data. Each context needs an event bus of its own.";
        var text = $"Events were lost: {string.Join(" and ", writers.Select(writer => writer.Name))} saved data, but "
            + $"{outbox.ContextType.Name} still had unsaved events ({rows.Length}). One was for {rows[0].Stream}. {remedy}";
        outbox.Logger.LogError("{Problem}", text);
        _latest = new Alarm(text, outbox.Now);
        Volatile.Write(ref _untaken, text);
    }

    private sealed record Alarm(string Text, long At);
}
