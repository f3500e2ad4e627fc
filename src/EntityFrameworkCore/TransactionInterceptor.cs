using System.Data;
using System.Data.Common;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Diagnostics;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Rejects a commit while an event of its transaction is not saved, and wakes the relay after a commit.</summary>
/// <remarks>Contexts without an outbox get it too, because they can commit a shared transaction.</remarks>
internal sealed class TransactionInterceptor : IDbTransactionInterceptor, IDbConnectionInterceptor
{
    public static TransactionInterceptor Instance { get; } = new();

    public InterceptionResult ConnectionOpening(DbConnection connection, ConnectionEventData eventData, InterceptionResult result)
    {
        SqlCommit.ThrowIfReconnecting(eventData.Context);
        return result;
    }

    public void ConnectionOpened(DbConnection connection, ConnectionEndEventData eventData)
    {
        if (eventData.Context is { } database)
        {
            ObservedWork.Current?.NoteConnection(database.GetType(), connection);
        }
    }

    public DbTransaction TransactionStarted(DbConnection connection, TransactionEndEventData eventData, DbTransaction result)
    {
        var events = ConnectionEvents.Of(eventData.Context!);
        events.LatestTransaction = eventData.TransactionId;
        events.LatestOutcome = new TransactionOutcome();
        events.WatchSaves(eventData.Context!);

        // Npgsql reuses the object, so a context that has joined the previous transaction would not notice its end.
        RolledBackToSavepoint(result, eventData);
        PendingEvents.Find(eventData.Context)?.OnTransactionStarted(eventData.TransactionId);
        return result;
    }

    public DbTransaction TransactionUsed(DbConnection connection, TransactionEventData eventData, DbTransaction result)
    {
        ConnectionEvents.Of(eventData.Context!).WatchSaves(eventData.Context!);
        PendingEvents.Find(eventData.Context)?.JoinConnection(hasTransaction: true);
        return result;
    }

    public InterceptionResult TransactionCommitting(
        DbTransaction transaction, TransactionEventData eventData, InterceptionResult result)
    {
        SqlCommit.ThrowIfCommittedByFunction(eventData.Context!);
        var connection = ConnectionEvents.Of(eventData.Context!);
        var hasLostEvents = connection.IncompleteTransaction == eventData.TransactionId;
        if (hasLostEvents || connection.ContextsIn(transaction).Any(events => events.HasUnsaved || events.IsPartlySaved))
        {
            throw PendingEvents.CreateUnsavedException();
        }

        return result;
    }

    public void TransactionCommitted(DbTransaction transaction, TransactionEndEventData eventData)
        => ConnectionEvents.Of(eventData.Context!).OnCommitted();

    public void RolledBackToSavepoint(DbTransaction transaction, TransactionEventData eventData)
    {
        foreach (var events in ConnectionEvents.Of(eventData.Context!).ContextsIn(transaction))
        {
            events.OnRolledBack();
        }
    }

    public void TransactionFailed(DbTransaction transaction, TransactionErrorEventData eventData)
    {
        var isAtSavepoint = eventData.Action is "ReleaseSavepoint" or "RollbackToSavepoint";
        if (isAtSavepoint && eventData.Context!.Database.GetDbConnection().State != ConnectionState.Open)
        {
            // Other exceptions follow an earlier failure, which the application already gets.
            ConnectionEvents.Of(eventData.Context).SavepointFailure ??= eventData.Exception as DbException;
        }
    }

    public ValueTask<InterceptionResult> ConnectionOpeningAsync(
        DbConnection connection, ConnectionEventData eventData, InterceptionResult result, CancellationToken cancellationToken)
        => new(ConnectionOpening(connection, eventData, result));

    public Task ConnectionOpenedAsync(DbConnection connection, ConnectionEndEventData eventData, CancellationToken cancellationToken)
    {
        ConnectionOpened(connection, eventData);
        return Task.CompletedTask;
    }

    public ValueTask<DbTransaction> TransactionStartedAsync(
        DbConnection connection, TransactionEndEventData eventData, DbTransaction result, CancellationToken cancellationToken)
        => new(TransactionStarted(connection, eventData, result));

    public ValueTask<DbTransaction> TransactionUsedAsync(
        DbConnection connection, TransactionEventData eventData, DbTransaction result, CancellationToken cancellationToken)
        => new(TransactionUsed(connection, eventData, result));

    public ValueTask<InterceptionResult> TransactionCommittingAsync(
        DbTransaction transaction, TransactionEventData eventData, InterceptionResult result, CancellationToken cancellationToken)
        => new(TransactionCommitting(transaction, eventData, result));

    public Task TransactionCommittedAsync(
        DbTransaction transaction, TransactionEndEventData eventData, CancellationToken cancellationToken)
    {
        TransactionCommitted(transaction, eventData);
        return Task.CompletedTask;
    }

    public Task TransactionFailedAsync(
        DbTransaction transaction, TransactionErrorEventData eventData, CancellationToken cancellationToken)
    {
        TransactionFailed(transaction, eventData);
        return Task.CompletedTask;
    }

    public Task RolledBackToSavepointAsync(
        DbTransaction transaction, TransactionEventData eventData, CancellationToken cancellationToken)
    {
        RolledBackToSavepoint(transaction, eventData);
        return Task.CompletedTask;
    }
}
