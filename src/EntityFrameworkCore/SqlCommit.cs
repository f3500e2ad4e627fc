using System.Data;
using System.Data.Common;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Storage;
using Microsoft.Extensions.Logging;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>The final commit of a handler, a job, a step or a request in SQL. Its row in the inbox makes it happen once.</summary>
/// <param name="database">The application's context.</param>
/// <param name="id">The id of the row.</param>
/// <param name="level">The isolation level; null for the default.</param>
/// <param name="lost">The token that is cancelled when this instance may have lost the work.</param>
internal sealed class SqlCommit(DbContext database, Guid id, IsolationLevel? level, CancellationToken lost)
{
    private const int MaxRuns = 8;
    private const int MaxPauseMilliseconds = 200;

    private static readonly AsyncLocal<SqlCommit?> s_current = new();

    private readonly PendingEvents _events = PendingEvents.Of(database);
    private IDbContextTransaction? _transaction;
    private Stage _stage;

    private enum Stage
    {
        Outside,
        Beginning,
        Changing,
        Committing,
    }

    /// <summary>Gets a value indicating whether the calling code is inside a final commit.</summary>
    public static bool IsRunning => s_current.Value is { _stage: not Stage.Outside };

    /// <summary>Gets the context of the final commit that the calling code is inside; null if there is none.</summary>
    public static DbContext? RunningContext => IsRunning ? s_current.Value!.Context : null;

    /// <summary>Gets the id by which this call recognizes its own row.</summary>
    public Guid CommitId { get; init; } = Guid.NewGuid();

    /// <summary>Gets how long the row of a request lasts; zero for other rows.</summary>
    public TimeSpan RetentionPeriod { get; init; }

    /// <summary>Gets the <see cref="InboxMark.CommitId"/> of each row that this commit may replace.</summary>
    public List<Guid> Replaced { get; init; } = [];

    private DbContext Context => database;

    // PostgreSQL refuses a lost update at RepeatableRead. MySQL, for example, does so only at Serializable.
    private IsolationLevel Level => level ?? (database.IsPostgreSql() ? IsolationLevel.RepeatableRead : IsolationLevel.Serializable);

    /// <summary>Returns true if an event that a context publishes now is part of a final commit.</summary>
    public static bool Includes(DbContext other)
    {
        if (Find(other) is not { } commit)
        {
            return false;
        }

        return other.Database.CurrentTransaction is not null || (commit._stage == Stage.Beginning && commit.Context == other);
    }

    /// <summary>Logs a warning if a context has saved during a final commit, but outside its transaction.</summary>
    /// <remarks>This may be intended, as in a call to another module, so it is logged only once for each pair of contexts.</remarks>
    public static void WarnIfSavedOutside(DbContext other)
    {
        if (s_current.Value is not { _stage: Stage.Changing } commit || !other.Database.IsRelational() || Includes(other))
        {
            return;
        }

        var outbox = commit._events.Outbox;
        if (outbox.OutsideWriters.TryAdd(other.GetType(), true))
        {
            outbox.Logger.LogWarning(
                "{Writer} has saved data during a final commit of {Context}, but outside its transaction. A retry saves that data again. "
                    + "Pass the handler's own context to CommitAsync.",
                other.GetType().Name,
                commit.Context.GetType().Name);
        }
    }

    /// <summary>Throws if the application's function tries to commit the transaction itself.</summary>
    public static void ThrowIfCommittedByFunction(DbContext other)
    {
        if (Find(other) is { _stage: Stage.Changing })
        {
            throw CreateEndedByFunctionException();
        }
    }

    /// <summary>Throws if a context opens its connection again inside a final commit.</summary>
    /// <remarks>
    /// The function may catch the error of a broken connection. The next command of EF Core then reconnects and
    /// runs outside the transaction. The inbox would then get its row although the changes were rolled back.
    /// </remarks>
    public static void ThrowIfReconnecting(DbContext? other)
    {
        if (other is not null && Find(other) is { _stage: Stage.Changing })
        {
            throw new TransactionLostException();
        }
    }

    /// <summary>Runs a function in a transaction, and returns the inbox's row. That may be from an earlier commit.</summary>
    /// <param name="function">Makes the changes, and returns the row's <see cref="InboxMark.Result"/>.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="RetryLaterException">Each run has had a conflict.</exception>
    public Task<InboxMark> RunAsync(Func<Task<string?>> function, CancellationToken cancellationToken)
    {
        ThrowIfInUse();

        // Conflicts are retried inside the strategy. It would wait much longer, and then report a failure.
        var strategy = database.Database.CreateExecutionStrategy();
        return strategy.ExecuteAsync(token => RepeatAfterConflictsAsync(function, token), cancellationToken);
    }

    /// <summary>Saves the changes in the running transaction.</summary>
    public async Task SaveAsync(CancellationToken cancellationToken)
    {
        ThrowIfEndedByFunction();
        var facade = database.Database;
        var usesSavepoints = facade.AutoSavepointsEnabled;
        try
        {
            // Any failure rolls back the whole transaction, so a savepoint would only cost round trips.
            facade.AutoSavepointsEnabled = false;
            await database.SaveChangesAsync(cancellationToken).ConfigureAwait(false);
            if (_events.HasUnsaved)
            {
                // An interceptor has published after the save, for example because it needs a generated id.
                await database.SaveChangesAsync(cancellationToken).ConfigureAwait(false);
            }
        }
        finally
        {
            facade.AutoSavepointsEnabled = usesSavepoints;
        }
    }

    /// <summary>Returns true if the database has aborted a transaction because of a serialization failure or a deadlock.</summary>
    private static bool IsConflict(Exception? failure)
    {
        if (failure is not DbException error)
        {
            return failure is not null && IsConflict(failure.InnerException);
        }

        // SQL Server's driver has no SqlState, and puts the number of the error into its data.
        return error.SqlState is "40001" or "40P01" || error.Data["HelpLink.EvtID"] is "1205" or "3960";
    }

    private static SqlCommit? Find(DbContext other)
    {
        var commit = s_current.Value;
        var isRunning = commit is { _stage: not Stage.Outside };
        return isRunning && commit!.Context.Database.GetDbConnection() == other.Database.GetDbConnection() ? commit : null;
    }

    private static InvalidOperationException CreateEndedByFunctionException()
        => Misuse.Create(
            "The function passed to CommitAsync must not commit or roll back. CommitAsync does that. "
            + "A unit of work must join the current transaction.");

    private void ThrowIfInUse()
    {
        if (database.Database.CurrentTransaction is not null || System.Transactions.Transaction.Current is not null)
        {
            throw Misuse.Create("CommitAsync starts its own SQL transaction, but one is already open. Begin none before the call.");
        }

        if (database.ChangeTracker.Entries().FirstOrDefault() is { } entry)
        {
            throw Misuse.Create(
                $"The context already tracks a {entry.Metadata.DisplayName()}, whose changes a retry would lose. Load "
                + "and change entities in the function passed to CommitAsync. Before it, use AsNoTracking.");
        }
    }

    private async Task<InboxMark> RepeatAfterConflictsAsync(Func<Task<string?>> function, CancellationToken cancellationToken)
    {
        for (var run = 1; run <= MaxRuns; run++)
        {
            if (await TryCommitAsync(function, cancellationToken).ConfigureAwait(false) is { } mark)
            {
                return mark;
            }

            // This waits in real time, because the database does not follow a fake clock.
            var pause = Random.Shared.Next(Math.Min(4 << run, MaxPauseMilliseconds));
            await Task.Delay(pause, cancellationToken).ConfigureAwait(false);
        }

        throw new RetryLaterException(TimeSpan.FromSeconds(0.5 + Random.Shared.NextDouble()));
    }

    /// <summary>Runs the function once. Returns null after a conflict.</summary>
    private async Task<InboxMark?> TryCommitAsync(Func<Task<string?>> function, CancellationToken cancellationToken)
    {
        try
        {
            return await CommitAsync(function, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (IsConflict(e))
        {
            _events.DiscardChanges();
            return null;
        }
        catch (Exception)
        {
            // The work may be done despite the exception. A duplicate conflicts with the inbox row or the data that
            // the first attempt wrote. Or this commit succeeded, and only its reply was lost.
            _events.DiscardChanges();
            var winner = await database.FindMarkAsync(id, cancellationToken).ConfigureAwait(false);
            if (winner is not null && !Replaced.Contains(winner.CommitId))
            {
                return winner;
            }

            throw;
        }
    }

    private async Task<InboxMark> CommitAsync(Func<Task<string?>> function, CancellationToken cancellationToken)
    {
        s_current.Value = this;
        try
        {
            _stage = Stage.Beginning;
            var transaction = await database.Database.BeginTransactionAsync(Level, cancellationToken).ConfigureAwait(false);
            await using var disposal = transaction.ConfigureAwait(false);

            _transaction = transaction;
            _stage = Stage.Changing;
            var result = await function().ConfigureAwait(false);
            ThrowIfEndedByFunction();
            if (Replaced.Count > 0)
            {
                await DeleteReplacedAsync(cancellationToken).ConfigureAwait(false);
            }

            // The row is added last, so that the function can neither clear it nor roll it back to a savepoint.
            var handledAt = _events.Outbox.Now + (long)RetentionPeriod.TotalMilliseconds;
            var mark = new InboxMark { Id = id, CommitId = CommitId, HandledAt = handledAt, Result = result };
            database.Add(mark);
            await SaveAsync(cancellationToken).ConfigureAwait(false);

            // The database cannot check whether this instance has lost the work.
            lost.ThrowIfCancellationRequested();
            _stage = Stage.Committing;
            await transaction.CommitAsync(cancellationToken).ConfigureAwait(false);
            return mark;
        }
        finally
        {
            _stage = Stage.Outside;
        }
    }

    private Task<int> DeleteReplacedAsync(CancellationToken cancellationToken)
    {
        var rowId = id;
        var replaced = Replaced;
        return database.AllRows<InboxMark>()
            .Where(mark => mark.Id == rowId && replaced.Contains(mark.CommitId))
            .ExecuteDeleteAsync(cancellationToken);
    }

    private void ThrowIfEndedByFunction()
    {
        if (database.Database.CurrentTransaction != _transaction)
        {
            throw CreateEndedByFunctionException();
        }
    }
}
