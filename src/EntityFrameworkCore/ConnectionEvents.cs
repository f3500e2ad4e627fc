using System.Data.Common;
using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;
using Microsoft.EntityFrameworkCore;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>The events of all contexts that share a database connection. Not safe for concurrent use.</summary>
/// <remarks>A <see cref="DbTransaction"/> cannot hold this state, because Npgsql reuses it for unrelated callers.</remarks>
internal sealed class ConnectionEvents
{
    private static readonly ConditionalWeakTable<DbConnection, ConnectionEvents> s_all = [];

    // The state that each other context had before the latest SaveChanges.
    private List<PendingEvents.Snapshot> _othersBeforeSave = [];

    public HashSet<PendingEvents> Contexts { get; } = [];

    /// <summary>Gets the outboxes in which events were saved since the last commit.</summary>
    public HashSet<Outbox> WrittenOutboxes { get; } = [];

    /// <summary>Gets or sets the id of the last transaction that a context has started on this connection.</summary>
    public Guid? LatestTransaction { get; set; }

    /// <summary>Gets or sets the outcome of that transaction.</summary>
    public TransactionOutcome? LatestOutcome { get; set; }

    /// <summary>Gets or sets the id of a transaction in which a context was disposed with unsaved events.</summary>
    public Guid? IncompleteTransaction { get; set; }

    /// <summary>Gets or sets the error with which the connection has broken at the savepoint of the running save.</summary>
    /// <remarks>
    /// EF Core only logs this error. Its next command would reconnect and run outside the transaction, so an event could
    /// be saved without its data. <c>SaveChanges</c> therefore throws the error.
    /// </remarks>
    public DbException? SavepointFailure { get; set; }

    public static ConnectionEvents Of(DbContext database)
        => s_all.GetValue(database.Database.GetDbConnection(), _ => new ConnectionEvents());

    /// <summary>Returns the outcome of a context's transaction; null if it has none, or if no context has started it.</summary>
    public static TransactionOutcome? OpenTransactionOf(DbContext database)
        => database.Database.IsRelational() && database.Database.CurrentTransaction is not null ? Of(database).LatestOutcome : null;

    public IEnumerable<PendingEvents> ContextsIn(DbTransaction transaction)
        => Contexts.Where(events => events.DbTransaction == transaction);

    public void OnCommitted()
    {
        LatestOutcome?.IsCommitted = true;
        ObservedWork.Current?.NoteSavedData(LatestOutcome?.Writers ?? []);
        LatestOutcome = null;
        foreach (var outbox in WrittenOutboxes)
        {
            outbox.WakeRelay();
        }

        WrittenOutboxes.Clear();
    }

    /// <summary>
    /// Makes a context throw each <see cref="SavepointFailure"/>. Also keeps its failed <c>SaveChanges</c> from counting
    /// as a rollback for the other contexts.
    /// </summary>
    /// <remarks>Such a call returns to a savepoint of its own, which EF Core reports like one of the application.</remarks>
    public void WatchSaves(DbContext database)
    {
        _othersBeforeSave = [];
        SavepointFailure = null;
        database.SavedChanges -= OnSaved;
        database.SavedChanges += OnSaved;
        database.SavingChanges -= OnSaving;
        database.SavingChanges += OnSaving;
        database.SaveChangesFailed -= OnSaveFailed;
        database.SaveChangesFailed += OnSaveFailed;
    }

    private void OnSaving(object? database, EventArgs e)
    {
        SavepointFailure = null;
        _othersBeforeSave = [.. Contexts.Where(events => events.Context != database).Select(events => events.CaptureState())];
    }

    private void OnSaveFailed(object? database, EventArgs e)
    {
        _othersBeforeSave.ForEach(snapshot => snapshot.Restore());
        ThrowIfSavepointFailed();
    }

    private void OnSaved(object? database, EventArgs e) => ThrowIfSavepointFailed();

    private void ThrowIfSavepointFailed()
    {
        if (SavepointFailure is { } failure)
        {
            SavepointFailure = null;
            ExceptionDispatchInfo.Throw(failure);
        }
    }
}
