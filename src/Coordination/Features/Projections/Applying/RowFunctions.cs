using System.Collections.Concurrent;
using System.Diagnostics;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Turns the events of one source into changes of rows, by calling the application. Safe for concurrent use.</summary>
/// <remarks>Call it inside a transaction, whose timeout ends the wait for a function that hangs.</remarks>
internal sealed class RowFunctions(RecordType rows, ProjectedType declared, ProjectionSource source, ILogger logger)
{
    private static readonly TimeSpan s_maxCallTime = TimeSpan.FromSeconds(5);

    // The time at which the running function of each record was called.
    private readonly ConcurrentDictionary<string, long> _calls = [];
    private readonly ConcurrentDictionary<string, bool> _loggedEvents = [];
    private readonly bool _areEventsImmutable = source.EventTypes.Values.All(type => type.IsImmutable);
    private readonly byte[]? _emptyRow = declared.EmptyRow is null ? null : rows.Serialize(declared.EmptyRow);

    /// <summary>Returns the changes of rows that an event causes.</summary>
    /// <param name="encoded">The event.</param>
    /// <param name="phase">The phase of the build.</param>
    /// <param name="isDeleted">true if the event's record was deleted, so that only shared rows change.</param>
    /// <exception cref="InvalidDataException">The event is unreadable, or a function of the application has failed or hangs.</exception>
    public List<RowChange> ChangesOf(EncodedEvent encoded, BuildPhase phase, bool isDeleted)
    {
        var id = encoded.RecordId;
        var first = encoded.Decode(source.EventTypes);
        var unused = first;
        var happened = first.Event;
        if (happened is UnknownEvent unknown)
        {
            Skip(unknown.TypeName, blocksBuild: phase != BuildPhase.Ready && !isDeleted);
            return [];
        }

        var matching = declared.Rules.FindAll(rule => rule.Event.IsInstanceOfType(happened));
        if (isDeleted)
        {
            matching.RemoveAll(rule => rule.HasOwnRow);
        }

        if (_emptyRow is null && matching is [var firstRule, ..])
        {
            return [new RowChange(id, TagOf(firstRule, id), encoded.Version, row => StartOrChange(matching, row, id, TakeCopy))];
        }

        List<RowChange> changes = [];
        foreach (var rule in matching)
        {
            foreach (var rowId in rule.HasOwnRow ? [id] : SelectRows(rule, id, TakeCopy()))
            {
                changes.Add(new RowChange(rowId, TagOf(rule, rowId), encoded.Version, row => Apply(rule, row, rowId, id, TakeCopy())));
            }
        }

        return changes;

        // A function may change a mutable event, or put a part of it into a row that later events change.
        HistoryEntry TakeCopy()
        {
            var available = _areEventsImmutable ? first : Interlocked.Exchange(ref unused, null);
            return available ?? encoded.Decode(source.EventTypes);
        }
    }

    private void Skip(string eventName, bool blocksBuild)
    {
        if (source.FoldedEvents is null)
        {
            LogSkip(LogLevel.Information, eventName, "it has no function for that name");
            return;
        }

        if (source.FoldedEvents.ContainsKey(eventName))
        {
            return;
        }

        if (blocksBuild)
        {
            throw new InvalidDataException(
                $"No fold of '{source.Type.Name}' knows the event '{eventName}'. If its name was changed, "
                + $"restore [RedisName(\"{eventName}\")], and increase the Version. Otherwise, deploy a release that has its fold.");
        }

        // The build has met no such event, so another release has appended it. Blocking would stop the rows during each rolling update.
        LogSkip(LogLevel.Warning, eventName, "no fold of this release knows that name. If it was changed, restore it and rebuild");
    }

    private void LogSkip(LogLevel level, string eventName, string reason)
    {
        if (_loggedEvents.TryAdd(eventName, true))
        {
            logger.Log(
                level, "The projection {Projection} skips the events '{Event}' of '{Record}', because {Reason}.",
                rows.Name, eventName, source.Type.Name, reason);
        }
    }

    private List<string> SelectRows(ProjectionRule rule, string id, HistoryEntry entry)
        => Call(rule, id, () => rule.SharedRowIds!(id, entry).OfType<string>().Distinct().ToList());

    private object? Apply(ProjectionRule rule, object? row, string rowId, string id, HistoryEntry entry)
        => Call(rule, id, () => rule.Apply(row ?? rows.Schema.Deserialize(_emptyRow!), rowId, id, entry));

    /// <summary>Applies an event to a row that only an event can create. An event either starts the row, or changes it.</summary>
    private object? StartOrChange(List<ProjectionRule> rules, object? row, string id, Func<HistoryEntry> takeCopy)
    {
        if (row is null)
        {
            var start = rules.Find(rule => rule.IsStart);
            return start is null ? null : Call(start, id, () => start.Apply(row: null, id, id, takeCopy()));
        }

        foreach (var rule in rules.Where(rule => !rule.IsStart))
        {
            row = Apply(rule, row, id, id, takeCopy());
            if (row is null)
            {
                return null;
            }
        }

        return row;
    }

    private string TagOf(ProjectionRule rule, string rowId)
    {
        try
        {
            return rows.TagOf(rowId);
        }
        catch (ArgumentException e)
        {
            var fault = rowId.Length == 0 ? "is empty" : $"is longer than {RecordType.MaxIdBytes} bytes, or is not valid Unicode";
            throw new InvalidDataException(
                $"The function for {rule.Event.Name} has returned a row id that {fault}. To skip an event, return null.", e);
        }
    }

    private T Call<T>(ProjectionRule rule, string id, Func<T> function)
    {
        // Nothing can end a function that hangs. Its record is blocked instead, so that it takes no further threads.
        var isTracked = _calls.TryAdd(id, Stopwatch.GetTimestamp());
        if (!isTracked && _calls.TryGetValue(id, out var start) && Stopwatch.GetElapsedTime(start) > s_maxCallTime)
        {
            throw new InvalidDataException($"A function has not returned within {s_maxCallTime.TotalSeconds} s.");
        }

        try
        {
            return function();
        }
        catch (Exception e)
        {
            throw new InvalidDataException($"The function for {rule.Event.Name} has thrown {e.GetType().Name}: {e.Message}", e);
        }
        finally
        {
            if (isTracked)
            {
                _calls.TryRemove(id, out _);
            }
        }
    }
}
