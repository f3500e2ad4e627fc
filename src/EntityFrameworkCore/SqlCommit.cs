using System.Data;
using System.Data.Common;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Storage;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>The final commit of a handler, a job, a step or a request in SQL. Its row in the inbox makes it happen once.</summary>
/// <param name="database">The application's context.</param>
/// <param name="request">The key, the function and the isolation level.</param>
internal sealed class SqlCommit(DbContext database, InboxCommit request) : IInboxRun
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

    /// <summary>Gets a value indicating whether the calling code is inside the function of a final commit, or in its save.</summary>
    public static bool IsInsideFunction => s_current.Value is { _stage: Stage.Changing };

    public Guid CommitId { get; private set; }

    public bool HasSaved { get; private set; }

    public bool HasUnsavedChanges => database.ChangeTracker.HasChanges();

    private DbContext Context => database;

    // PostgreSQL refuses a lost update at RepeatableRead. MySQL, for example, does so only at Serializable.
    // At Serializable, PostgreSQL aborts commits for different rows of a small table; see docs/benchmarks/README.md.
    private IsolationLevel Level
        => request.Level ?? (database.IsPostgreSql() ? IsolationLevel.RepeatableRead : IsolationLevel.Serializable);

    /// <summary>Returns true if the changes and events that a context saves now are part of a final commit.</summary>
    public static bool Includes(DbContext other)
    {
        if (Find(other) is not { } commit)
        {
            return false;
        }

        return other.Database.CurrentTransaction is not null || (commit._stage == Stage.Beginning && commit.Context == other);
    }

    /// <summary>Notes that a context has changed data, if it has done so in the function and the transaction of a final commit.</summary>
    public static void NoteSave(DbContext? other)
    {
        if (other is not null && IsInsideFunction && Includes(other))
        {
            s_current.Value!.HasSaved = true;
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

    /// <summary>Runs the function in a transaction, and returns the inbox's row. That may be from an earlier commit.</summary>
    /// <exception cref="RetryLaterException">Each run has had a conflict.</exception>
    public Task<InboxMark> RunAsync(CancellationToken cancellationToken)
    {
        ThrowIfInUse();

        // Conflicts are retried inside the strategy. It would wait much longer, and then report a failure.
        var strategy = database.Database.CreateExecutionStrategy();
        return strategy.ExecuteAsync(RepeatAfterConflictsAsync, cancellationToken);
    }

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
        if (commit is not { _stage: not Stage.Outside } || !other.Database.IsRelational())
        {
            return null;
        }

        return commit.Context.Database.GetDbConnection() == other.Database.GetDbConnection() ? commit : null;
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

    private async Task<InboxMark> RepeatAfterConflictsAsync(CancellationToken cancellationToken)
    {
        for (var run = 1; run <= MaxRuns; run++)
        {
            if (await TryCommitAsync(cancellationToken).ConfigureAwait(false) is { } mark)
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
    private async Task<InboxMark?> TryCommitAsync(CancellationToken cancellationToken)
    {
        try
        {
            return await CommitAsync(cancellationToken).ConfigureAwait(false);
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
            var winner = await database.FindMarkAsync(InboxRows.IdOf(request.Key), cancellationToken).ConfigureAwait(false);
            if (winner is not null && winner.CommitId != request.Replaced)
            {
                return winner;
            }

            throw;
        }
    }

    private async Task<InboxMark> CommitAsync(CancellationToken cancellationToken)
    {
        s_current.Value = this;
        CommitId = Guid.NewGuid();
        HasSaved = false;
        try
        {
            _stage = Stage.Beginning;
            var transaction = await database.Database.BeginTransactionAsync(Level, cancellationToken).ConfigureAwait(false);
            await using var disposal = transaction.ConfigureAwait(false);

            _transaction = transaction;
            _stage = Stage.Changing;
            var result = await request.ChangeAsync(this).ConfigureAwait(false);
            ThrowIfEndedByFunction();
            if (request.Replaced is { } replaced)
            {
                await DeleteRowAsync(replaced, cancellationToken).ConfigureAwait(false);
            }

            // The row is added last, so that the function can neither clear it nor roll it back to a savepoint.
            var mark = InboxRows.Create(request.Key, CommitId, result, _events.Outbox.Now);
            database.Add(mark);
            await SaveAsync(cancellationToken).ConfigureAwait(false);

            // The database cannot check whether this instance has lost the work.
            request.Lost.ThrowIfCancellationRequested();
            _stage = Stage.Committing;
            await transaction.CommitAsync(cancellationToken).ConfigureAwait(false);
            return mark;
        }
        finally
        {
            _stage = Stage.Outside;
        }
    }

    private Task<int> DeleteRowAsync(Guid commitId, CancellationToken cancellationToken)
    {
        var rowId = InboxRows.IdOf(request.Key);
        return database.AllRows<InboxMark>()
            .Where(mark => mark.Id == rowId && mark.CommitId == commitId)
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
