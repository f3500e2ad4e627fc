using System.Data;
using System.Data.Common;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Whether a SQL transaction has committed, and which contexts have changed data in it.</summary>
internal sealed class TransactionOutcome
{
    public bool IsCommitted { get; set; }

    public HashSet<Type> Writers { get; } = [];
}

/// <summary>The saved data and the unsaved events of one request or attempt, in all its contexts. Safe for concurrent use.</summary>
internal sealed class ObservedWork
{
    // A WebSocket can last for days.
    private const int MaxUnsaved = 10_000;

    private static readonly AsyncLocal<ObservedWork?> s_current = new();

    private readonly Lock _lock = new();
    private readonly HashSet<Type> _writers = [];
    private readonly Dictionary<OutboxEvent, Unsaved> _unsaved = [];
    private readonly List<(Type Context, DbConnection Connection)> _opened = [];
    private volatile bool _hasEnded;
    private bool _hasSucceeded;

    /// <summary>Gets the work that the calling code belongs to; null if there is none.</summary>
    public static ObservedWork? Current => s_current.Value is { _hasEnded: false } work && !Outbox.IsInOwnWork ? work : null;

    /// <summary>Notes that a context of the given class has opened its connection.</summary>
    public void NoteConnection(Type context, DbConnection connection)
    {
        lock (_lock)
        {
            _opened.RemoveAll(opened => opened.Connection == connection || opened.Connection.State == ConnectionState.Closed);
            _opened.Add((context, connection));
        }
    }

    /// <summary>Returns true if a connection is still open that a context of the given class has opened in this work.</summary>
    public bool HoldsConnection(Type context)
    {
        lock (_lock)
        {
            return _opened.Exists(opened => opened.Context.IsAssignableTo(context) && opened.Connection.State == ConnectionState.Open);
        }
    }

    public void NoteSavedData(IEnumerable<Type> contexts)
    {
        lock (_lock)
        {
            _writers.UnionWith(contexts);
        }
    }

    /// <summary>Notes a new event. If it was added inside a transaction, it is lost only if that commits.</summary>
    public void NoteEvent(OutboxEvent row, PendingEvents owner, TransactionOutcome? transaction)
    {
        lock (_lock)
        {
            if (_unsaved.Count < MaxUnsaved)
            {
                _unsaved[row] = new Unsaved(owner, transaction);
            }
        }
    }

    /// <summary>Forgets events that are being saved, or that were discarded together with their data.</summary>
    public void Forget(IEnumerable<OutboxEvent> rows)
    {
        lock (_lock)
        {
            foreach (var row in rows)
            {
                _unsaved.Remove(row);
            }
        }
    }

    /// <summary>Forgets events that the application has removed from their context before it saved any data.</summary>
    public void NoteWithdrawn(OutboxEvent[] rows)
    {
        lock (_lock)
        {
            if (_writers.Count == 0)
            {
                Forget(rows.Where(row => _unsaved.GetValueOrDefault(row)?.Transaction is not { Writers.Count: > 0 }));
            }
        }
    }

    /// <summary>Notes events that can no longer be saved.</summary>
    public void NoteDiscarded(OutboxEvent[] rows)
    {
        lock (_lock)
        {
            foreach (var row in rows)
            {
                _unsaved.GetValueOrDefault(row)?.IsDiscarded = true;
            }

            ReportLostEvents();
        }
    }

    private void NoteSuccess(IServiceProvider scope)
    {
        lock (_lock)
        {
            // The contexts of the scope end with the work. Another one may belong to a background task, which can still save.
            foreach (var unsaved in _unsaved.Values.Where(unsaved => !unsaved.IsDiscarded))
            {
                unsaved.IsDiscarded = unsaved.IsIn(scope);
            }

            _hasSucceeded = true;
            ReportLostEvents();
        }
    }

    private void ThrowIfEventsAreUnsaved(IServiceProvider scope)
    {
        lock (_lock)
        {
            var lost = _unsaved.Where(pair => WouldBeLost(pair.Key, pair.Value, scope)).ToList();
            if (lost is not [var (row, first), ..])
            {
                return;
            }

            // The failure of the request does not take back the data that it has saved.
            if (_writers.Count > 0)
            {
                Report(lost);
            }

            throw new InvalidOperationException(
                $"The request fails, because {first.Owner.Context.GetType().Name} has an unsaved event for {row.Stream}. "
                + "Call SaveChanges on that context after Publish, and before the response starts. Middleware saves too late, so use a filter. "
                + "To withdraw the event, call ChangeTracker.Clear() and then SaveChanges.");
        }
    }

    private bool WouldBeLost(OutboxEvent row, Unsaved unsaved, IServiceProvider scope)
    {
        if (unsaved.Transaction is { IsCommitted: false })
        {
            return false;
        }

        if (unsaved.IsDiscarded)
        {
            return true;
        }

        // Until it saves data, the application may withdraw an event by clearing the change tracker.
        return unsaved.IsIn(scope) && (_writers.Count > 0 || unsaved.Owner.IsAdded(row));
    }

    private void ReportLostEvents()
    {
        if (!_hasSucceeded || _writers.Count == 0)
        {
            return;
        }

        Report([.. _unsaved.Where(pair => pair.Value is { IsDiscarded: true, Transaction: not { IsCommitted: false } })]);
    }

    private void Report(List<KeyValuePair<OutboxEvent, Unsaved>> lost)
    {
        foreach (var rows in lost.GroupBy(pair => pair.Value.Owner.Outbox, pair => pair.Key))
        {
            rows.Key.LostEvents.Report([.. rows], _writers);
            Forget(rows);
        }
    }

    /// <inheritdoc/>
    internal sealed class Observer : IWorkObserver
    {
        public async Task ObserveAsync(IServiceProvider scope, Func<Task<bool>> workAsync)
        {
            var work = new ObservedWork();
            s_current.Value = work;
            try
            {
                if (await workAsync().ConfigureAwait(false))
                {
                    work.NoteSuccess(scope);
                }
            }
            finally
            {
                work._hasEnded = true;
            }
        }

        public void ThrowIfEventsAreUnsaved(IServiceProvider scope) => Current?.ThrowIfEventsAreUnsaved(scope);
    }

    private sealed record Unsaved(PendingEvents Owner, TransactionOutcome? Transaction)
    {
        public bool IsDiscarded { get; set; }

        public bool IsIn(IServiceProvider scope) => scope.GetService(Owner.Outbox.ContextType) == Owner.Context;
    }
}
