using System.Globalization;
using System.Transactions;
using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Infrastructure;
using Microsoft.EntityFrameworkCore.Storage;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>The events that one context has not saved yet. Not safe for concurrent use.</summary>
/// <remarks>
/// EF Core saves only the rows in its change tracker. The list here can differ from those, because the application can
/// clear the tracker, and a pool reuses the context.
/// </remarks>
internal sealed class PendingEvents(DbContext database, Outbox outbox)
{
    private readonly List<OutboxEvent> _rows = [];

    // The transaction in which the current SaveChanges has locked its keys; empty for an ambient one.
    private Guid? _lockedIn;

    // The transaction that was open when the last row was added; null if there was none.
    private object? _addedIn;

    // A pooled context gets a new id for each use. Its next user must not mark the events of the previous one as saved.
    private DbContextId _guardedUse;
    private UnsavedEventGuard? _guard;
    private bool _needsSave;
    private bool _hasFailed;
    private bool _awaitsCommit;

    private System.Transactions.Transaction? AmbientTransaction
        => database.Database.GetEnlistedTransaction() ?? System.Transactions.Transaction.Current;

    private object? OpenTransaction => (object?)database.Database.CurrentTransaction?.TransactionId ?? AmbientTransaction;

    private bool HasTransactionEnded => _addedIn is not null && !_addedIn.Equals(OpenTransaction);

    public static InvalidOperationException CreateUnsavedException()
        => new("Nothing was committed, because the context has events that are not saved. Call SaveChanges first.");

    public void Add(OutboxEvent row)
    {
        if (_hasFailed || HasTransactionEnded)
        {
            ThrowIfAnyIsUnsaved();
        }

        if (_rows.Count > 0 && !IsUnsaved(_rows[0]))
        {
            _rows.RemoveAll(earlier => !IsUnsaved(earlier));
        }

        var entry = database.Add(row);
        if (!entry.Property(added => added.Id).IsTemporary)
        {
            entry.State = EntityState.Detached;
            throw new InvalidOperationException(
                "The database must generate OutboxEvent.Id when it inserts the row, because the id decides the order. "
                + "Make it an identity column instead of using HiLo.");
        }

        _rows.Add(row);
        GuardAmbientTransaction();
        _addedIn = OpenTransaction;
        _needsSave = true;
        _hasFailed = false;
        _lockedIn = null;
        if (row.KeyHash is not null && database.Database.AutoTransactionBehavior == AutoTransactionBehavior.WhenNeeded)
        {
            // EF Core sends a single statement without a transaction, which would release the lock too early.
            database.Database.AutoTransactionBehavior = AutoTransactionBehavior.Always;
        }

        // A pool removes these handlers when it takes the context back.
        database.SavedChanges -= OnSaved;
        database.SavedChanges += OnSaved;
        database.SaveChangesFailed -= OnFailed;
        database.SaveChangesFailed += OnFailed;
    }

    /// <summary>Returns the statements that lock the events' keys; null if no key needs a lock.</summary>
    /// <remarks>
    /// Inserting a key blocks other inserts of that key until the transaction ends, even if the row is deleted again.
    /// Events with the same key therefore get their ids in the order of their commits.
    /// </remarks>
    public string? TakeLockSql()
    {
        var transaction = database.Database.CurrentTransaction?.TransactionId ?? Guid.Empty;
        if (_lockedIn == transaction)
        {
            return null;
        }

        if (HasTransactionEnded)
        {
            ThrowIfAnyIsUnsaved();
        }

        _rows.RemoveAll(row => !IsUnsaved(row));
        var isAtomic = transaction != Guid.Empty || AmbientTransaction is not null;
        if (_rows.Count > 0 && !isAtomic && database.Database.AutoTransactionBehavior == AutoTransactionBehavior.Never)
        {
            throw new InvalidOperationException(
                "Events need a transaction, but AutoTransactionBehavior is Never. Begin a transaction first.");
        }

        _lockedIn = transaction;
        // All writers lock in the same order, which prevents deadlocks.
        var keys = _rows.Select(row => row.KeyHash).OfType<long>().Distinct().Order()
            .Select(key => key.ToString(CultureInfo.InvariantCulture))
            .ToList();
        if (keys.Count == 0)
        {
            return null;
        }

        var sql = database.GetService<ISqlGenerationHelper>();
        var locks = database.Model.FindEntityType(typeof(OutboxLock))!;
        var table = sql.DelimitIdentifier(locks.GetTableName()!, locks.GetSchema());
        var column = sql.DelimitIdentifier(locks.GetProperty(nameof(OutboxLock.Id)).GetColumnName());
        return $"INSERT INTO {table} ({column}) VALUES ({string.Join("), (", keys)}); "
            + $"DELETE FROM {table} WHERE {column} IN ({string.Join(", ", keys)})";
    }

    public void OnCommitting(Guid transaction)
    {
        // SaveChanges commits a transaction of its own before it reports its success.
        var isSaving = _lockedIn == transaction;
        if (_needsSave && !isSaving && _rows.Exists(IsUnsaved))
        {
            throw CreateUnsavedException();
        }
    }

    public void OnCommitted()
    {
        if (_awaitsCommit)
        {
            _awaitsCommit = false;
            outbox.WakeRelay();
        }
    }

    /// <summary>Notes that <c>SaveChanges</c> has failed or was cancelled.</summary>
    public void OnSaveAborted()
    {
        _hasFailed = true;
        _lockedIn = null;
    }

    /// <summary>Treats the unsaved events like those of a transaction that has ended.</summary>
    public void OnRolledBackToSavepoint(Guid transaction)
    {
        // A failing SaveChanges returns to a savepoint of its own, and may be repeated.
        var isSaving = _lockedIn == transaction;
        if (!isSaving)
        {
            _addedIn = new object();
        }
    }

    private void GuardAmbientTransaction()
    {
        var ambient = AmbientTransaction;
        if (ambient is null)
        {
            _guard = null;
        }
        else if (_guard?.Transaction == ambient && _guardedUse == database.ContextId)
        {
            _guard.IsSaved = false;
        }
        else
        {
            _guard = UnsavedEventGuard.EnlistIn(ambient);
            _guardedUse = database.ContextId;
        }
    }

    private bool IsUnsaved(OutboxEvent row) => database.Entry(row).State == EntityState.Added;

    private void ThrowIfAnyIsUnsaved()
    {
        if (_rows.Exists(IsUnsaved))
        {
            throw new InvalidOperationException(
                "The context still has the events of a failed SaveChanges or of a transaction that has ended, so they "
                + "could be published wrongly. Call ChangeTracker.Clear() before you repeat the work.");
        }
    }

    private void OnFailed(object? sender, SaveChangesFailedEventArgs e) => OnSaveAborted();

    private void OnSaved(object? sender, SavedChangesEventArgs e)
    {
        // An interceptor of the application may have added an event after the save.
        _needsSave = e.AcceptAllChangesOnSuccess && _rows.Exists(IsUnsaved);
        _hasFailed = false;
        _lockedIn = null;
        _guard?.IsSaved = !_needsSave;
        if (_rows.Count == 0)
        {
            return;
        }

        if (e.AcceptAllChangesOnSuccess)
        {
            // After a rollback, a database can generate the same id again, and the tracker would refuse the new row.
            foreach (var row in _rows.Where(row => !IsUnsaved(row)))
            {
                database.Entry(row).State = EntityState.Detached;
            }

            _rows.RemoveAll(row => !IsUnsaved(row));
        }

        if (database.Database.CurrentTransaction is not null)
        {
            _awaitsCommit = true;
        }
        else if (AmbientTransaction is { } ambient)
        {
            ambient.TransactionCompleted += (_, _) => outbox.WakeRelay();
        }
        else
        {
            outbox.WakeRelay();
        }
    }
}
