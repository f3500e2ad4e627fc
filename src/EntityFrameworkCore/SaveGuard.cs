using System.Collections.Immutable;
using System.Data.Common;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Diagnostics;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Refuses the saves of a handler, a job, a step or a request that are neither in its final commit nor repeatable.</summary>
/// <remarks>A context without an outbox cannot make a final commit, so it is guarded only inside the function of one.</remarks>
internal sealed class SaveGuard : DbCommandInterceptor, ISaveChangesInterceptor
{
    private const string OtherRemedy
        = "Only if the write may repeat, as the writes of a batch handler must, make it inside database.RunRepeatableAsync(...).";

    private static readonly AsyncLocal<ImmutableList<DbContext>?> s_repeatable = new();

    public static SaveGuard Instance { get; } = new();

    // The function of a transaction in Redis runs again after a conflict too.
    private static bool IsInsideFunction => SqlCommit.IsInsideFunction || KeyTransaction.IsInsideFunction;

    /// <summary>Runs a function that may save a context, as well as the contexts that its callers have allowed.</summary>
    public static async Task AllowAsync(DbContext database, Func<Task> write)
    {
        var allowed = s_repeatable.Value ?? [];
        s_repeatable.Value = allowed.Add(database);
        await write().ConfigureAwait(false);
    }

    // Here, the refusal is not wrapped in a DbUpdateException, which the application could mistake for a conflict.
    public InterceptionResult<int> SavingChanges(DbContextEventData eventData, InterceptionResult<int> result)
    {
        ThrowIfEntitiesAreRefused(eventData.Context);
        return result;
    }

    public ValueTask<InterceptionResult<int>> SavingChangesAsync(
        DbContextEventData eventData, InterceptionResult<int> result, CancellationToken cancellationToken = default)
        => new(SavingChanges(eventData, result));

    // The application's interceptors may run later than this one, and add rows.
    public override InterceptionResult<DbDataReader> ReaderExecuting(
        DbCommand command, CommandEventData eventData, InterceptionResult<DbDataReader> result)
    {
        if (eventData.CommandSource == CommandSource.SaveChanges)
        {
            ThrowIfEntitiesAreRefused(eventData.Context);
        }

        return result;
    }

    public override ValueTask<InterceptionResult<DbDataReader>> ReaderExecutingAsync(
        DbCommand command,
        CommandEventData eventData,
        InterceptionResult<DbDataReader> result,
        CancellationToken cancellationToken = default)
        => new(ReaderExecuting(command, eventData, result));

    public override InterceptionResult<int> NonQueryExecuting(DbCommand command, CommandEventData eventData, InterceptionResult<int> result)
    {
        if (eventData.Context is { } database && IsGuarded(database) && SqlStatements.MayChangeData(command, eventData.CommandSource))
        {
            throw CreateRefusal(database, "run ExecuteUpdate, ExecuteDelete or ExecuteSql");
        }

        return result;
    }

    public override ValueTask<InterceptionResult<int>> NonQueryExecutingAsync(
        DbCommand command, CommandEventData eventData, InterceptionResult<int> result, CancellationToken cancellationToken = default)
        => new(NonQueryExecuting(command, eventData, result));

    private static bool IsGuarded(DbContext database)
    {
        if (UnitOfWork.Current is null || Outbox.IsInOwnWork)
        {
            return false;
        }

        if (SqlCommit.Includes(database) || s_repeatable.Value?.Contains(database) == true)
        {
            return false;
        }

        return IsInsideFunction || PendingEvents.Find(database) is not null;
    }

    private static void ThrowIfEntitiesAreRefused(DbContext? database)
    {
        if (database is null || !IsGuarded(database))
        {
            return;
        }

        // Publish has already refused each event that is not repeatable.
        var changed = database.ChangeTracker.Entries()
            .FirstOrDefault(entry => entry.State != EntityState.Unchanged && entry.Entity is not OutboxEvent);
        if (changed is not null)
        {
            throw CreateRefusal(database, $"save a {changed.Metadata.DisplayName()}");
        }
    }

    private static InvalidOperationException CreateRefusal(DbContext database, string action)
    {
        var name = database.GetType().Name;
        if (IsInsideFunction)
        {
            return Misuse.Create(
                $"Nothing was saved. This function runs again after each conflict, so {name} cannot {action} outside its transaction. "
                + "Pass this context to CommitAsync(database, ...), or let it join that SQL transaction with UseTransaction. "
                + OtherRemedy);
        }

        return Misuse.Create(
            $"Nothing was saved. This code can run again, so {name} cannot {action} outside its final commit. "
            + $"Move this write into the function of CommitAsync(database, ...), which takes effect once. {OtherRemedy}");
    }
}
