using System.Data.Common;
using System.Transactions;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Diagnostics;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Notes in the <see cref="ObservedWork"/> that a context has saved data. Contexts without an outbox get it too.</summary>
internal sealed class SavedDataInterceptor : DbCommandInterceptor, ISaveChangesInterceptor
{
    public static SavedDataInterceptor Instance { get; } = new();

    public int SavedChanges(SaveChangesCompletedEventData eventData, int result)
    {
        NoteRows(eventData.Context, result);
        return result;
    }

    public ValueTask<int> SavedChangesAsync(SaveChangesCompletedEventData eventData, int result, CancellationToken cancellationToken)
        => new(SavedChanges(eventData, result));

    // ExecuteUpdate, ExecuteDelete and raw SQL change data without SaveChanges.
    public override int NonQueryExecuted(DbCommand command, CommandExecutedEventData eventData, int result)
    {
        NoteRows(eventData.Context, result);
        return result;
    }

    public override ValueTask<int> NonQueryExecutedAsync(
        DbCommand command, CommandExecutedEventData eventData, int result, CancellationToken cancellationToken = default)
        => new(NonQueryExecuted(command, eventData, result));

    public override void CommandFailed(DbCommand command, CommandErrorEventData eventData)
        => PendingEvents.Find(eventData.Context)?.ExcuseUnsaved();

    public override Task CommandFailedAsync(
        DbCommand command, CommandErrorEventData eventData, CancellationToken cancellationToken = default)
    {
        CommandFailed(command, eventData);
        return Task.CompletedTask;
    }

    private static void NoteRows(DbContext? database, int count)
    {
        if (database is null || count <= 0 || ObservedWork.Current is not { } work)
        {
            return;
        }

        SqlCommit.WarnIfSavedOutside(database);
        var writer = database.GetType();
        if (ConnectionEvents.OpenTransactionOf(database) is { } transaction)
        {
            transaction.Writers.Add(writer);
        }
        else if (Transaction.Current is { } ambient)
        {
            ambient.TransactionCompleted += NoteIfCommitted;
        }
        else
        {
            work.NoteSavedData([writer]);
        }

        void NoteIfCommitted(object? sender, TransactionEventArgs e)
        {
            if (e.Transaction?.TransactionInformation.Status == TransactionStatus.Committed)
            {
                work.NoteSavedData([writer]);
            }
        }
    }
}
