using System.Data.Common;
using System.Transactions;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Diagnostics;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Notes in the <see cref="ObservedWork"/> and in the running <see cref="SqlCommit"/> that a context has saved data.</summary>
/// <remarks>Contexts without an outbox get it too.</remarks>
internal sealed class SavedDataInterceptor : DbCommandInterceptor, ISaveChangesInterceptor
{
    public static SavedDataInterceptor Instance { get; } = new();

    public int SavedChanges(SaveChangesCompletedEventData eventData, int result)
    {
        if (result > 0)
        {
            SqlCommit.NoteSave(eventData.Context);
        }

        NoteRows(eventData.Context, result);
        return result;
    }

    public ValueTask<int> SavedChangesAsync(SaveChangesCompletedEventData eventData, int result, CancellationToken cancellationToken)
        => new(SavedChanges(eventData, result));

    // ExecuteUpdate, ExecuteDelete and raw SQL change data without SaveChanges.
    public override int NonQueryExecuted(DbCommand command, CommandExecutedEventData eventData, int result)
    {
        // A procedure or a change of the schema reports -1 rows.
        if (result != 0)
        {
            NoteIfSaving(command, eventData);
        }

        NoteRows(eventData.Context, result);
        return result;
    }

    // FromSql and SqlQuery can run a statement such as UPDATE ... RETURNING.
    public override DbDataReader ReaderExecuted(DbCommand command, CommandExecutedEventData eventData, DbDataReader result)
    {
        NoteIfSaving(command, eventData);
        return result;
    }

    public override ValueTask<DbDataReader> ReaderExecutedAsync(
        DbCommand command, CommandExecutedEventData eventData, DbDataReader result, CancellationToken cancellationToken = default)
        => new(ReaderExecuted(command, eventData, result));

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

    private static void NoteIfSaving(DbCommand command, CommandExecutedEventData eventData)
    {
        if (SqlCommit.IsInsideFunction && SqlStatements.MayChangeData(command, eventData.CommandSource))
        {
            SqlCommit.NoteSave(eventData.Context);
        }
    }

    private static void NoteRows(DbContext? database, int count)
    {
        if (database is null || count <= 0 || ObservedWork.Current is not { } work)
        {
            return;
        }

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
