using System.Data.Common;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Diagnostics;
using Microsoft.EntityFrameworkCore.Infrastructure;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>
/// Locks the ordering keys and timer keys of new events before they are saved, and wakes the relay after the commit.
/// </summary>
/// <remarks>
/// It intercepts commands, because no other hook runs inside every transaction that <c>SaveChanges</c> uses, including
/// retries.
/// </remarks>
internal sealed class OutboxInterceptor(Outbox outbox)
    : DbCommandInterceptor, IDbTransactionInterceptor, ISaveChangesInterceptor
{
    private readonly ConditionalWeakTable<DbContext, PendingEvents> _events = [];

    public Outbox Outbox => outbox;

    /// <exception cref="InvalidOperationException">The context has no outbox.</exception>
    public static OutboxInterceptor Of(DbContext database)
    {
        ArgumentNullException.ThrowIfNull(database);
        var options = database.GetService<IDbContextOptions>().FindExtension<CoreOptionsExtension>();
        var interceptor = options?.Interceptors?.OfType<OutboxInterceptor>().FirstOrDefault();
        if (interceptor is null || database.Model.FindEntityType(typeof(OutboxEvent)) is null)
        {
            var name = database.GetType().Name;
            throw new InvalidOperationException(
                $"{name} has no outbox and inbox. Call AddOutboxAndInbox<{name}>(name) after AddRedisCoordination, call "
                + "AddOutboxAndInbox() in OnModelCreating, and get the context from dependency injection.");
        }

        return interceptor;
    }

    public PendingEvents EventsOf(DbContext database)
        => _events.GetValue(database, context => new PendingEvents(context, outbox));

    public override InterceptionResult<DbDataReader> ReaderExecuting(
        DbCommand command, CommandEventData eventData, InterceptionResult<DbDataReader> result)
    {
        using var locking = CreateLockCommand(command, eventData);
        locking?.ExecuteNonQuery();
        return result;
    }

    public override async ValueTask<InterceptionResult<DbDataReader>> ReaderExecutingAsync(
        DbCommand command,
        CommandEventData eventData,
        InterceptionResult<DbDataReader> result,
        CancellationToken cancellationToken = default)
    {
        using var locking = CreateLockCommand(command, eventData);
        if (locking is not null)
        {
            await locking.ExecuteNonQueryAsync(cancellationToken).ConfigureAwait(false);
        }

        return result;
    }

    public InterceptionResult TransactionCommitting(
        DbTransaction transaction, TransactionEventData eventData, InterceptionResult result)
    {
        if (eventData.Context is { } database && InboxExtensions.IsCommitting(database))
        {
            throw new InvalidOperationException("The function passed to CommitAsync must not commit or roll back.");
        }

        Find(eventData.Context)?.OnCommitting(eventData.TransactionId);
        return result;
    }

    public ValueTask<InterceptionResult> TransactionCommittingAsync(
        DbTransaction transaction,
        TransactionEventData eventData,
        InterceptionResult result,
        CancellationToken cancellationToken = default)
        => new(TransactionCommitting(transaction, eventData, result));

    public void TransactionCommitted(DbTransaction transaction, TransactionEndEventData eventData)
        => Find(eventData.Context)?.OnCommitted();

    public Task TransactionCommittedAsync(
        DbTransaction transaction, TransactionEndEventData eventData, CancellationToken cancellationToken = default)
    {
        TransactionCommitted(transaction, eventData);
        return Task.CompletedTask;
    }

    public void RolledBackToSavepoint(DbTransaction transaction, TransactionEventData eventData)
        => Find(eventData.Context)?.OnRolledBackToSavepoint(eventData.TransactionId);

    public Task RolledBackToSavepointAsync(
        DbTransaction transaction, TransactionEventData eventData, CancellationToken cancellationToken = default)
    {
        RolledBackToSavepoint(transaction, eventData);
        return Task.CompletedTask;
    }

    // EF Core does not raise SaveChangesFailed after a cancellation.
    public void SaveChangesCanceled(DbContextEventData eventData) => Find(eventData.Context)?.OnSaveAborted();

    public Task SaveChangesCanceledAsync(DbContextEventData eventData, CancellationToken cancellationToken = default)
    {
        SaveChangesCanceled(eventData);
        return Task.CompletedTask;
    }

    private DbCommand? CreateLockCommand(DbCommand save, CommandEventData eventData)
    {
        if (eventData.CommandSource != CommandSource.SaveChanges || Find(eventData.Context)?.TakeLockSql() is not { } sql)
        {
            return null;
        }

        var command = save.Connection!.CreateCommand();
        command.Transaction = save.Transaction;
        command.CommandTimeout = save.CommandTimeout;
        command.CommandText = sql;
        return command;
    }

    private PendingEvents? Find(DbContext? database)
        => database is not null && _events.TryGetValue(database, out var events) ? events : null;
}
