using System.Data.Common;
using AspireRedis.Coordination.Queue;
using AspireRedis.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore;

namespace AspireRedis.Coordination;

/// <summary>Lets a handler commit its work in a SQL database, once for each event. See docs/guides/sql.md.</summary>
public static class InboxExtensions
{
    // Only used to detect misuse: publishing outside CommitAsync, or committing inside its function.
    private static readonly AsyncLocal<DbConnection?> s_committing = new();

    /// <summary>
    /// Makes the handler's final commit as one SQL transaction. It runs the function, calls <c>SaveChanges</c>, and
    /// records in the inbox that the event is handled.
    /// </summary>
    /// <remarks>
    /// The function runs again for a duplicate event, and if the execution strategy retries, but only one run is
    /// committed. Each run starts without tracked entities. When the call has returned, the event is not retried, even
    /// if the handler throws. If the call throws, the delivery has failed, even if you catch the exception.
    /// </remarks>
    /// <param name="context">The context of the delivery.</param>
    /// <param name="database">The EF Core context. It must have no tracked entities and no transaction.</param>
    /// <param name="transaction">The function that makes the changes. If it throws, nothing is committed.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. A cancelled call may still take effect.
    /// </param>
    /// <returns>true if this call committed; false if the event was already handled, so that nothing changed.</returns>
    /// <exception cref="InvalidOperationException">
    /// The database has no inbox, tracks entities, or has a transaction. Or the delivery belongs to a batch, has ended,
    /// or has already made its final commit.
    /// </exception>
    public static Task<bool> CommitAsync(
        this EventContext context,
        DbContext database,
        Func<Task> transaction,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(context);
        ArgumentNullException.ThrowIfNull(transaction);
        var delivery = context.Attempt;
        return delivery.RunFinalCommitAsync(async () =>
        {
            var outbox = PendingEvents.Of(database).Outbox;
            ThrowIfInUse(database);

            // An earlier release of the handler may have made its final commit in Redis.
            if (await delivery.TryResumeAsync().WaitAsync(cancellationToken).ConfigureAwait(false))
            {
                return false;
            }

            var mark = new InboxMark
            {
                Id = InboxMark.IdOf(delivery.Mark.DeliveryId, delivery.IsGivingUp),
                CommitId = Guid.NewGuid(),
                HandledAt = outbox.Now,
            };
            return await database.Database.CreateExecutionStrategy()
                .ExecuteAsync(token => CommitOnceAsync(delivery, database, transaction, mark, token), cancellationToken)
                .ConfigureAwait(false);
        });
    }

    internal static bool IsCommitting(DbContext database)
        => s_committing.Value == database.Database.GetDbConnection() && database.Database.CurrentTransaction is not null;

    private static void ThrowIfInUse(DbContext database)
    {
        if (database.Database.CurrentTransaction is not null || System.Transactions.Transaction.Current is not null)
        {
            throw new InvalidOperationException("CommitAsync starts its own SQL transaction, but one is already open.");
        }

        if (database.ChangeTracker.Entries().FirstOrDefault() is { } entry)
        {
            throw new InvalidOperationException(
                $"The context already tracks a {entry.Metadata.DisplayName()}, whose changes a retry would lose. Load "
                + "and change entities in the function passed to CommitAsync. Before it, use AsNoTracking.");
        }
    }

    private static async Task<bool> CommitOnceAsync(
        Delivery delivery, DbContext database, Func<Task> function, InboxMark mark, CancellationToken cancellationToken)
    {
        try
        {
            await RunAsync(delivery, database, function, mark, cancellationToken).ConfigureAwait(false);
            return true;
        }
        catch (Exception)
        {
            // The event may be handled despite the exception. A duplicate conflicts with the inbox row or the data that
            // the first delivery wrote. Or this commit succeeded, and only its reply was lost.
            PendingEvents.Of(database).DiscardChanges();
            var winner = await database.FindMarkAsync(mark.Id, cancellationToken).ConfigureAwait(false);
            if (winner is null)
            {
                throw;
            }

            return winner.CommitId == mark.CommitId;
        }
    }

    private static async Task RunAsync(
        Delivery delivery, DbContext database, Func<Task> function, InboxMark mark, CancellationToken cancellationToken)
    {
        var facade = database.Database;
        var transaction = await facade.BeginTransactionAsync(cancellationToken).ConfigureAwait(false);
        await using var disposal = transaction.ConfigureAwait(false);
        s_committing.Value = facade.GetDbConnection();
        await function().ConfigureAwait(false);
        if (facade.CurrentTransaction != transaction)
        {
            throw new InvalidOperationException("The function passed to CommitAsync must not commit or roll back.");
        }

        // The inbox row is added last, so that the function can neither clear it nor roll it back to a savepoint.
        database.Add(mark);
        var usesSavepoints = facade.AutoSavepointsEnabled;
        try
        {
            // Any failure rolls back the whole transaction, so a savepoint would only cost round trips.
            facade.AutoSavepointsEnabled = false;
            await database.SaveChangesAsync(cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            facade.AutoSavepointsEnabled = usesSavepoints;
        }

        // Until here, the application's interceptors could also publish events during SaveChanges.
        s_committing.Value = null;

        // The database cannot check whether this instance has lost the event.
        delivery.Token.ThrowIfCancellationRequested();
        await transaction.CommitAsync(cancellationToken).ConfigureAwait(false);
    }
}
