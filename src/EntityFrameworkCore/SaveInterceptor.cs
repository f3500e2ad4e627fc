using System.Data.Common;
using Microsoft.EntityFrameworkCore.Diagnostics;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Locks the ordering keys and timer keys of new events before they are saved, and notes failed saves.</summary>
/// <remarks>
/// It intercepts commands, because no other hook runs inside every transaction that <c>SaveChanges</c> uses, including
/// retries.
/// </remarks>
internal sealed class SaveInterceptor : DbCommandInterceptor, ISaveChangesInterceptor
{
    public override InterceptionResult<DbDataReader> ReaderExecuting(
        DbCommand command, CommandEventData eventData, InterceptionResult<DbDataReader> result)
    {
        var events = FindSaving(eventData);
        using var locking = events?.BeginSave(command);
        events?.CheckTableAsync().GetAwaiter().GetResult();
        locking?.ExecuteNonQuery();
        return result;
    }

    public override async ValueTask<InterceptionResult<DbDataReader>> ReaderExecutingAsync(
        DbCommand command,
        CommandEventData eventData,
        InterceptionResult<DbDataReader> result,
        CancellationToken cancellationToken = default)
    {
        if (FindSaving(eventData) is not { } events)
        {
            return result;
        }

        using var locking = events.BeginSave(command);
        await events.CheckTableAsync().ConfigureAwait(false);
        if (locking is not null)
        {
            await locking.ExecuteNonQueryAsync(cancellationToken).ConfigureAwait(false);
        }

        return result;
    }

    public void SaveChangesCanceled(DbContextEventData eventData) => PendingEvents.Find(eventData.Context)?.OnSaveAborted();

    public Task SaveChangesCanceledAsync(DbContextEventData eventData, CancellationToken cancellationToken)
    {
        SaveChangesCanceled(eventData);
        return Task.CompletedTask;
    }

    public void SaveChangesFailed(DbContextErrorEventData eventData) => SaveChangesCanceled(eventData);

    public Task SaveChangesFailedAsync(DbContextErrorEventData eventData, CancellationToken cancellationToken)
        => SaveChangesCanceledAsync(eventData, cancellationToken);

    private static PendingEvents? FindSaving(CommandEventData eventData)
        => eventData.CommandSource == CommandSource.SaveChanges ? PendingEvents.Find(eventData.Context) : null;
}
