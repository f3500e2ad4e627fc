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
    private volatile bool _hasEnded;

    /// <summary>Gets the work that the calling code belongs to; null if there is none.</summary>
    public static ObservedWork? Current => s_current.Value is { _hasEnded: false } work && !Outbox.IsInOwnWork ? work : null;

    public void NoteSavedData(IEnumerable<Type> contexts)
    {
        lock (_lock)
        {
            _writers.UnionWith(contexts);
        }
    }

    /// <summary>Notes a new event. If it was added inside a transaction, it is lost only if that commits.</summary>
    public void NoteEvent(OutboxEvent row, Outbox outbox, TransactionOutcome? transaction)
    {
        lock (_lock)
        {
            if (_unsaved.Count < MaxUnsaved)
            {
                _unsaved[row] = new Unsaved(outbox, transaction);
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

    private void ReportLostEvents()
    {
        lock (_lock)
        {
            if (_writers.Count == 0)
            {
                return;
            }

            var lost = _unsaved.Where(pair => pair.Value.Transaction is not { IsCommitted: false });
            foreach (var rows in lost.GroupBy(pair => pair.Value.Outbox, pair => pair.Key))
            {
                rows.Key.LostEvents.Report([.. rows], _writers);
            }
        }
    }

    /// <inheritdoc/>
    internal sealed class Observer : IWorkObserver
    {
        public async Task ObserveAsync(Func<Task<bool>> workAsync)
        {
            var work = new ObservedWork();
            s_current.Value = work;
            try
            {
                if (await workAsync().ConfigureAwait(false))
                {
                    work.ReportLostEvents();
                }
            }
            finally
            {
                work._hasEnded = true;
            }
        }
    }

    private sealed record Unsaved(Outbox Outbox, TransactionOutcome? Transaction);
}
