using System.Data.Common;
using System.Text.RegularExpressions;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Diagnostics;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Refuses the saves of an idempotent request that are neither in its final commit nor repeatable.</summary>
internal sealed partial class RequestSaveGuard : DbCommandInterceptor, ISaveChangesInterceptor
{
    private static readonly AsyncLocal<DbContext?> s_repeatable = new();

    /// <summary>Runs a function that may save a context.</summary>
    public static async Task AllowAsync(DbContext database, Func<Task> write)
    {
        s_repeatable.Value = database;
        await write().ConfigureAwait(false);
    }

    // Here, the refusal is not wrapped in a DbUpdateException, which an endpoint could mistake for a conflict.
    public InterceptionResult<int> SavingChanges(DbContextEventData eventData, InterceptionResult<int> result)
    {
        ThrowIfEntitiesAreRefused(eventData.Context);
        return result;
    }

    public ValueTask<InterceptionResult<int>> SavingChangesAsync(
        DbContextEventData eventData, InterceptionResult<int> result, CancellationToken cancellationToken = default)
        => new(SavingChanges(eventData, result));

    // The application's interceptors run later than this one, and may add rows.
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
        if (eventData.Context is { } database && IsGuarded(database) && MayChangeRows(command, eventData.CommandSource))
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
        if (UnitOfWork.Current is not IRequestAttempt || Outbox.IsInOwnWork)
        {
            return false;
        }

        return s_repeatable.Value != database && !SqlCommit.Includes(database);
    }

    private static bool MayChangeRows(DbCommand command, CommandSource source) => source switch
    {
        CommandSource.ExecuteUpdate or CommandSource.ExecuteDelete => true,
        CommandSource.ExecuteSqlRaw => !SessionStatements().IsMatch(command.CommandText),
        _ => false,
    };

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

    private static InvalidOperationException CreateRefusal(DbContext database, string action) => Misuse.Create(
        $"Nothing was saved. A request can be repeated, so {database.GetType().Name} cannot {action} outside its final commit. "
        + "Move this write into IIdempotentRequest.CommitAsync(database, ...), or into database.RunRepeatableAsync(...) "
        + "if it may happen in each attempt.");

    // Applications run such statements to select a tenant or to take a lock.
    [GeneratedRegex(@"^(\s*(SET|RESET|SELECT|PRAGMA|LOCK)\b[^;]*(;|\z))+\s*\z", RegexOptions.IgnoreCase | RegexOptions.CultureInvariant)]
    private static partial Regex SessionStatements();
}
