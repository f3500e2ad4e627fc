using System.Data.Common;
using System.Diagnostics.CodeAnalysis;
using System.Transactions;
using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Infrastructure;
using Microsoft.EntityFrameworkCore.Storage;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Follows each event of one context until it is saved, or logged as discarded. Not safe for concurrent use.</summary>
/// <remarks>
/// EF Core saves only the rows in its change tracker, which the application can clear without any notification.
/// <para>
/// <see cref="Add"/> makes a row unsaved, <see cref="BeginSave"/> makes it part of a save, and a successful save forgets it.
/// After <see cref="OnSaveAborted"/>, it is unsaved again, and the same save may be repeated. After <see cref="OnRolledBack"/>
/// or the end of its transaction, it is stale: the application must clear it before it adds or saves another event.
/// </para>
/// <para>A transaction is an <see cref="IDbContextTransaction"/> or an ambient one, which have no common type.</para>
/// </remarks>
internal sealed class PendingEvents(ICurrentDbContext current, IDbContextOptions options) : IResettableService, IDisposable
{
    // Stands for a transaction that was rolled back. It never equals the open one.
    private static readonly object s_rolledBack = new();

    private readonly DbContext _database = current.Context;
    private readonly List<OutboxEvent> _rows = [];

    // The rows that are not part of a running or successful SaveChanges.
    private readonly HashSet<OutboxEvent> _unsaved = [];

    // The transaction of the running SaveChanges, which has locked its keys; null if none is running.
    private object? _savingIn;

    // The transaction that was open when the last row was added; null if there was none.
    private object? _addedIn;

    // The first transaction that this context has started since the last row was added.
    private Guid? _startedAfterAdding;

    // The transaction in which a failed SaveChanges may have left events without their data.
    private object? _partlySavedIn;

    // Each context has its own id for a shared transaction. This is the id in the context that started it.
    private Guid? _sharedTransaction;
    private ConnectionEvents? _connection;
    private UnsavedEventGuard? _guard;
    private bool _hasFailed;
    private bool _isSaveRolledBack;

    // The request or attempt in which the last row was added; null if there was none.
    private ObservedWork? _work;

    // True if an interceptor has added the unsaved rows after their data was committed.
    private bool _followsCommittedData;

    public Outbox Outbox { get; } = options.FindExtension<OutboxOptionsExtension>()!.Outbox;

    public DbContext Context => _database;

    public bool HasUnsaved => _unsaved.Any(IsAdded);

    public bool IsPartlySaved => _partlySavedIn is not null && _partlySavedIn == _database.Database.CurrentTransaction;

    public DbTransaction? DbTransaction => _database.Database.CurrentTransaction?.GetDbTransaction();

    private System.Transactions.Transaction? AmbientTransaction
        => _database.Database.GetEnlistedTransaction() ?? System.Transactions.Transaction.Current;

    private object? OpenTransaction => (object?)_database.Database.CurrentTransaction ?? AmbientTransaction;

    [MemberNotNullWhen(true, nameof(_savingIn))]
    private bool IsSaving => _savingIn is not null;

    private bool HasTransactionEnded => _addedIn is not null && !_addedIn.Equals(OpenTransaction);

    public static PendingEvents? Find(DbContext? database) => database?.GetInfrastructure().GetService<PendingEvents>();

    /// <exception cref="InvalidOperationException">The context has no outbox.</exception>
    public static PendingEvents Of(DbContext database)
    {
        ArgumentNullException.ThrowIfNull(database);
        var events = Find(database);
        if (events is null || database.Model.FindEntityType(typeof(OutboxEvent)) is null)
        {
            var name = database.GetType().Name;
            throw new InvalidOperationException(
                $"{name} has no outbox and inbox. Call AddOutboxAndInbox<{name}>(name) after AddRedisCoordination, call "
                + "AddOutboxAndInbox() in OnModelCreating, and get the context from dependency injection. "
                + "Do not call UseInternalServiceProvider.");
        }

        return events;
    }

    public static InvalidOperationException CreateUnsavedException() => new(
        "Nothing was committed, because the transaction has events that are not saved. "
        + "Call SaveChanges first, on each context that has published an event. "
        + "If SaveChanges has failed and could not return to a savepoint, repeat the whole transaction.");

    public void Add(OutboxEvent row)
    {
        ThrowIfEarlierRowsAreStale();
        if (_rows.Count > 0 && !IsAdded(_rows[0]))
        {
            RemoveFinishedRows();
        }

        GuardAmbientTransaction();
        Track(row);
        JoinConnection(hasTransaction: DbTransaction is not null);
        _addedIn = OpenTransaction;
        NoteInWork(row);
        _startedAfterAdding = null;
        _hasFailed = false;
        _savingIn = null;
        PrepareSaves();
    }

    /// <summary>Makes the events visible to all contexts that can commit on this context's connection.</summary>
    public void JoinConnection(bool hasTransaction)
    {
        _connection?.Contexts.Remove(this);
        _connection = ConnectionEvents.Of(_database);
        _connection.Contexts.Add(this);
        if (!IsPartlySaved)
        {
            _partlySavedIn = null;
        }

        _sharedTransaction = hasTransaction ? _connection.LatestTransaction : null;
    }

    /// <summary>Returns true if the next <c>SaveChanges</c> would insert a row.</summary>
    public bool IsAdded(OutboxEvent row) => _database.Entry(row).State == EntityState.Added;

    public void OnTransactionStarted(Guid id)
    {
        _startedAfterAdding ??= id;
        JoinConnection(hasTransaction: true);
    }

    /// <summary>Notes that a command of <c>SaveChanges</c> is about to run.</summary>
    /// <returns>The command that must lock the events' keys first; null if no key needs a lock.</returns>
    public DbCommand? BeginSave(DbCommand save)
    {
        if (IsSaving && _savingIn.Equals(OpenTransaction))
        {
            return null;
        }

        RemoveFinishedRows();
        if (_rows.Count == 0)
        {
            return null;
        }

        if (HasTransactionEnded)
        {
            ThrowIfAnyRowRemains();
        }

        _savingIn = OpenTransaction ?? throw new InvalidOperationException(
            "Events need a transaction, but AutoTransactionBehavior prevents it. Begin a transaction first.");
        _isSaveRolledBack = false;
        GuardAmbientTransaction();
        ExcuseUnsaved();
        _unsaved.Clear();
        ConnectionEvents.Of(_database).WrittenOutboxes.Add(Outbox);
        AmbientTransaction?.TransactionCompleted += (_, _) => Outbox.WakeRelay();

        var isSerializable = DbTransaction?.IsolationLevel == System.Data.IsolationLevel.Serializable
            || AmbientTransaction?.IsolationLevel == IsolationLevel.Serializable;
        return KeyLocks.CreateCommand(_database, save, _rows, isSerializable);
    }

    /// <inheritdoc cref="RelayedTable.CheckAsync"/>
    public Task CheckTableAsync() => IsSaving ? Outbox.Table.CheckAsync(_database) : Task.CompletedTask;

    /// <summary>Keeps the unsaved events from counting as lost, because they are being saved, or their work has failed.</summary>
    public void ExcuseUnsaved()
    {
        _work?.Forget(_unsaved);
        _followsCommittedData = false;
    }

    /// <summary>Notes that <c>SaveChanges</c> has failed or was cancelled.</summary>
    public void OnSaveAborted()
    {
        _unsaved.UnionWith(_rows.Where(IsAdded));
        if (IsSaving && !_isSaveRolledBack && HasUnsaved)
        {
            PreventCommit(_savingIn);
        }

        ExcuseUnsaved();
        _hasFailed = true;
        _savingIn = null;
    }

    /// <summary>Treats the unsaved events like those of a transaction that has ended.</summary>
    public void OnRolledBack()
    {
        _isSaveRolledBack = true;

        // A failing SaveChanges returns to a savepoint of its own, and may be repeated.
        if (!IsSaving)
        {
            ExcuseUnsaved();
            _addedIn = s_rolledBack;
            _partlySavedIn = null;
        }
    }

    /// <summary>Returns a snapshot of the fields that <see cref="OnRolledBack"/> modifies.</summary>
    public Snapshot CaptureState() => new(this, _addedIn, _partlySavedIn);

    /// <summary>Clears the change tracker, without a warning about its unsaved events.</summary>
    public void DiscardChanges()
    {
        _database.ChangeTracker.Clear();
        ExcuseUnsaved();
        _unsaved.Clear();
    }

    public void ResetState() => Dispose();

    public Task ResetStateAsync(CancellationToken cancellationToken)
    {
        Dispose();
        return Task.CompletedTask;
    }

    /// <summary>Ends one use of the context, which is disposed or returns to its pool.</summary>
    public void Dispose()
    {
        var isIncomplete = _unsaved.Count > 0 || _partlySavedIn is not null;
        if (isIncomplete && _sharedTransaction is not null)
        {
            _connection!.IncompleteTransaction = _sharedTransaction;
        }

        ReportDiscarded([.. _unsaved]);
        _rows.Clear();
        _connection?.Contexts.Remove(this);
        _connection = null;
        _work = null;
        _guard = null;
        _partlySavedIn = null;
        _savingIn = null;
    }

    private void ThrowIfEarlierRowsAreStale()
    {
        var hasLaterTransactionEnded = _startedAfterAdding is { } id && id != _database.Database.CurrentTransaction?.TransactionId;
        if (_hasFailed || HasTransactionEnded || hasLaterTransactionEnded)
        {
            ThrowIfAnyRowRemains();
        }
    }

    private void Track(OutboxEvent row)
    {
        var entry = _database.Add(row);
        if (!entry.Property(added => added.Id).IsTemporary)
        {
            entry.State = EntityState.Detached;
            throw new InvalidOperationException(
                "The database must generate OutboxEvent.Id when it inserts the row, because the id decides the order. "
                + "At the end of OnModelCreating, make it an identity column instead of using HiLo or ValueGeneratedNever.");
        }

        _rows.Add(row);
        _unsaved.Add(row);
    }

    private void NoteInWork(OutboxEvent row)
    {
        _work = ObservedWork.Current;

        // An ambient transaction does not commit with an unsaved event.
        if (AmbientTransaction is null)
        {
            _work?.NoteEvent(row, this, ConnectionEvents.OpenTransactionOf(_database));
        }
    }

    private void PrepareSaves()
    {
        if (_database.Database.AutoTransactionBehavior == AutoTransactionBehavior.WhenNeeded)
        {
            // EF Core sends a single statement without a transaction, which would release the key's lock too early.
            _database.Database.AutoTransactionBehavior = AutoTransactionBehavior.Always;
        }

        // A pool removes these handlers when it takes the context back.
        _database.SavedChanges -= OnSaved;
        _database.SavedChanges += OnSaved;
        _database.SaveChangesFailed -= OnFailed;
        _database.SaveChangesFailed += OnFailed;
    }

    private void PreventCommit(object transaction)
    {
        if (transaction is IDbContextTransaction)
        {
            _partlySavedIn = transaction;
            return;
        }

        // The guard stays enlisted, and no later SaveChanges can mark it as saved.
        _guard = null;
    }

    private void GuardAmbientTransaction()
    {
        var ambient = AmbientTransaction;
        if (_guard?.Transaction != ambient)
        {
            _guard = ambient is null ? null : UnsavedEventGuard.EnlistIn(ambient);
        }

        _guard?.IsSaved = false;
    }

    /// <summary>Forgets the rows that were saved, or that the application has removed from the change tracker.</summary>
    private void RemoveFinishedRows()
    {
        var finished = _rows.Where(row => !IsAdded(row)).ToHashSet();
        foreach (var row in finished)
        {
            // After a rollback, a database can generate the same id again, and the tracker would refuse the new row.
            _database.Entry(row).State = EntityState.Detached;
        }

        _rows.RemoveAll(finished.Contains);
        var removed = finished.Where(_unsaved.Contains).ToArray();
        _work?.NoteWithdrawn(removed);
        ReportDiscarded(removed);
    }

    private void ReportDiscarded(OutboxEvent[] rows)
    {
        if (rows.Length == 0)
        {
            return;
        }

        _unsaved.ExceptWith(rows);
        _work?.NoteDiscarded(rows);
        var isLossCertain = _followsCommittedData;
        _followsCommittedData = false;
        if (isLossCertain && _work is null)
        {
            Outbox.LostEvents.Report(rows, [_database.GetType()]);
            return;
        }

        // After a failed SaveChanges, the application has got the exception, and the data is discarded too.
        Outbox.Logger.Log(
            _hasFailed ? LogLevel.Debug : LogLevel.Warning,
            "{Context} was disposed or cleared with {Count} unsaved events, which are discarded. One was for {Stream}. "
                + "To publish an event, call SaveChanges after Publish.",
            _database.GetType().Name, rows.Length, rows[0].Stream);
    }

    private void ThrowIfAnyRowRemains()
    {
        if (_rows.Exists(IsAdded))
        {
            throw new InvalidOperationException(
                "The context still has the events of a failed SaveChanges or of a transaction that has ended, so they "
                + "could be published wrongly. Call ChangeTracker.Clear() before you repeat the work.");
        }
    }

    // EF Core does not call an interceptor's SaveChangesFailed after a concurrency conflict.
    private void OnFailed(object? sender, SaveChangesFailedEventArgs e) => OnSaveAborted();

    private void OnSaved(object? sender, SavedChangesEventArgs e)
    {
        RemoveFinishedRows();
        _hasFailed = false;
        _savingIn = null;

        // An interceptor of the application may have added an event after the save.
        _guard?.IsSaved = !HasUnsaved;
        _followsCommittedData = HasUnsaved && OpenTransaction is null && e.EntitiesSavedCount > 0;
    }

    /// <summary>The transactions that a context's events belonged to at one moment.</summary>
    internal sealed class Snapshot(PendingEvents events, object? addedIn, object? partlySavedIn)
    {
        public void Restore()
        {
            events._addedIn = addedIn;
            events._partlySavedIn = partlySavedIn;
        }
    }
}
