using System.Data.Common;
using Microsoft.EntityFrameworkCore.Diagnostics;
using Microsoft.EntityFrameworkCore.Storage;

namespace AspireRedis.EntityFrameworkCore.Tests.Support;

/// <summary>Makes the database fail, or hold a statement back.</summary>
public sealed class SqlFaults : DbCommandInterceptor, IDbTransactionInterceptor, IDbConnectionInterceptor
{
    private int _commitsToFail;
    private int _repliesToLose;

    /// <summary>Gets or sets a function that runs before each statement that returns no rows.</summary>
    public Func<string, Task> BeforeStatement { get; set; } = _ => Task.CompletedTask;

    /// <summary>Gets or sets a function that runs when a query has returned its rows.</summary>
    public Action<string> AfterQuery { get; set; } = _ => { };

    /// <summary>Gets or sets a function that runs before each attempt to connect.</summary>
    public Func<Task> BeforeConnect { get; set; } = () => Task.CompletedTask;

    /// <summary>Gets or sets a function that runs before a savepoint is released or rolled back to.</summary>
    public Func<DbConnection, Task> BeforeSavepointEnd { get; set; } = _ => Task.CompletedTask;

    /// <summary>Returns true for the query with which the relay reads new rows.</summary>
    public static bool ReadsNewRows(string sql)
        => sql.Replace("\"", "", StringComparison.Ordinal).Contains("RetryAt IS NULL", StringComparison.OrdinalIgnoreCase);

    public async ValueTask<InterceptionResult> ConnectionOpeningAsync(
        DbConnection connection, ConnectionEventData eventData, InterceptionResult result, CancellationToken cancellationToken = default)
    {
        await BeforeConnect();
        return result;
    }

    public async ValueTask<InterceptionResult> ReleasingSavepointAsync(
        DbTransaction transaction, TransactionEventData eventData, InterceptionResult result, CancellationToken cancellationToken = default)
    {
        await BeforeSavepointEnd(transaction.Connection!);
        return result;
    }

    public ValueTask<InterceptionResult> RollingBackToSavepointAsync(
        DbTransaction transaction, TransactionEventData eventData, InterceptionResult result, CancellationToken cancellationToken = default)
        => ReleasingSavepointAsync(transaction, eventData, result, cancellationToken);

    public void FailNextCommit() => _commitsToFail = 1;

    public void LoseNextCommitReply() => _repliesToLose = 1;

    public ValueTask<InterceptionResult> TransactionCommittingAsync(
        DbTransaction transaction,
        TransactionEventData eventData,
        InterceptionResult result,
        CancellationToken cancellationToken = default)
        => Interlocked.Exchange(ref _commitsToFail, 0) > 0 ? throw new TimeoutException("The commit failed.") : new(result);

    public Task TransactionCommittedAsync(
        DbTransaction transaction, TransactionEndEventData eventData, CancellationToken cancellationToken = default)
        => Interlocked.Exchange(ref _repliesToLose, 0) > 0 ? throw new TimeoutException("No reply.") : Task.CompletedTask;

    public override async ValueTask<InterceptionResult<int>> NonQueryExecutingAsync(
        DbCommand command,
        CommandEventData eventData,
        InterceptionResult<int> result,
        CancellationToken cancellationToken = default)
    {
        await BeforeStatement(command.CommandText);
        return result;
    }

    public override InterceptionResult DataReaderDisposing(
        DbCommand command, DataReaderDisposingEventData eventData, InterceptionResult result)
    {
        AfterQuery(command.CommandText);
        return result;
    }
}

/// <summary>Retries the failures of <see cref="SqlFaults"/> at once.</summary>
public sealed class RetryingStrategy(ExecutionStrategyDependencies dependencies)
    : ExecutionStrategy(dependencies, maxRetryCount: 3, TimeSpan.Zero), IExecutionStrategyFactory
{
    public IExecutionStrategy Create() => new RetryingStrategy(Dependencies);

    protected override bool ShouldRetryOn(Exception exception) => exception is TimeoutException;
}
