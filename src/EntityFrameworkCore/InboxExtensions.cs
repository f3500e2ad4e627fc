using System.Data;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using AspireRedis.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore;

namespace AspireRedis.Coordination;

/// <summary>Lets a handler, a job or a step commit its work in a SQL database, once. See docs/guides/sql.md.</summary>
/// <remarks>
/// The default isolation level is <see cref="IsolationLevel.RepeatableRead"/> on PostgreSQL, and otherwise
/// <see cref="IsolationLevel.Serializable"/>. Neither loses an update to a row that the function has read.
/// </remarks>
public static class InboxExtensions
{
    /// <summary>
    /// Makes the final commit of a handler or a job as one SQL transaction. It runs the function, calls <c>SaveChanges</c>,
    /// and records in the inbox that the event or the job's occurrence is handled.
    /// </summary>
    /// <remarks>
    /// The function runs again after a conflict, for a duplicate, and if the execution strategy retries. Only one run is
    /// committed, and each starts without tracked entities. When the call has returned, the work is not retried, even
    /// if your code then throws. If the call throws, the attempt has ended, even if you catch the exception.
    /// </remarks>
    /// <param name="context">The context of the attempt.</param>
    /// <param name="database">The EF Core context. It must have no tracked entities and no transaction.</param>
    /// <param name="transaction">The function that makes the changes. If it throws, nothing is committed.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. A cancelled call may still take effect.
    /// </param>
    /// <returns>true if this call committed; false if the work was already handled, so that nothing changed.</returns>
    /// <exception cref="InvalidOperationException">
    /// The database has no inbox, tracks entities, or has a transaction. Or the attempt belongs to a batch, has ended,
    /// or has already made its final commit.
    /// </exception>
    /// <exception cref="RetryLaterException">Eight runs have had a conflict. The work is retried, and no failure is counted.</exception>
    public static Task<bool> CommitAsync(
        this AttemptContext context,
        DbContext database,
        Func<Task> transaction,
        CancellationToken cancellationToken = default)
        => CommitAttemptAsync(context, database, transaction, level: null, cancellationToken);

    /// <summary>Makes the final commit of a handler or a job at the given isolation level.</summary>
    /// <inheritdoc cref="CommitAsync(AttemptContext, DbContext, Func{Task}, CancellationToken)"/>
    public static Task<bool> CommitAsync(
        this AttemptContext context,
        DbContext database,
        Func<Task> transaction,
        IsolationLevel isolationLevel,
        CancellationToken cancellationToken = default)
        => CommitAttemptAsync(context, database, transaction, isolationLevel, cancellationToken);

    /// <summary>Commits the work of a step in one SQL transaction, together with the result that the function returns.</summary>
    /// <remarks>
    /// Once the transaction has committed, its result is the step's result, and the step does not run again. This is also
    /// true of <see cref="Next.Fail"/>. The function runs again after a conflict, without tracked entities.
    /// </remarks>
    /// <typeparam name="T">The state of the saga.</typeparam>
    /// <param name="context">The context of the step.</param>
    /// <param name="database">The EF Core context. It must have no tracked entities and no transaction.</param>
    /// <param name="transaction">The function that makes the changes. If it throws, nothing is committed.</param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. A cancelled call may still take effect.
    /// </param>
    /// <exception cref="InvalidOperationException">
    /// The database has no inbox, tracks entities, or has a transaction. Or the step also calls <c>OnCommit</c>.
    /// </exception>
    /// <exception cref="RetryLaterException">Eight runs have had a conflict. The step is retried, and no failure is counted.</exception>
    public static Task<Next<T>> CommitAsync<T>(
        this StepContext context,
        DbContext database,
        Func<Task<Next<T>>> transaction,
        CancellationToken cancellationToken = default)
        where T : class
        => CommitStepAsync(context, database, transaction, level: null, cancellationToken);

    /// <summary>Commits the work and the result of a step at the given isolation level.</summary>
    /// <inheritdoc cref="CommitAsync{T}(StepContext, DbContext, Func{Task{Next{T}}}, CancellationToken)"/>
    public static Task<Next<T>> CommitAsync<T>(
        this StepContext context,
        DbContext database,
        Func<Task<Next<T>>> transaction,
        IsolationLevel isolationLevel,
        CancellationToken cancellationToken = default)
        where T : class
        => CommitStepAsync(context, database, transaction, isolationLevel, cancellationToken);

    /// <summary>Commits the work of an undo in one SQL transaction. Once that has committed, the undo does not run again.</summary>
    /// <inheritdoc cref="CommitAsync{T}(StepContext, DbContext, Func{Task{Next{T}}}, CancellationToken)" path="/param|/exception"/>
    public static Task CommitAsync(
        this StepContext context,
        DbContext database,
        Func<Task> transaction,
        CancellationToken cancellationToken = default)
        => CommitUndoAsync(context, database, transaction, level: null, cancellationToken);

    /// <summary>Commits the work of an undo at the given isolation level.</summary>
    /// <inheritdoc cref="CommitAsync{T}(StepContext, DbContext, Func{Task{Next{T}}}, CancellationToken)" path="/param|/exception"/>
    public static Task CommitAsync(
        this StepContext context,
        DbContext database,
        Func<Task> transaction,
        IsolationLevel isolationLevel,
        CancellationToken cancellationToken = default)
        => CommitUndoAsync(context, database, transaction, isolationLevel, cancellationToken);

    /// <summary>Lets an idempotent request save a context outside its final commit, because repeating these writes does no harm.</summary>
    /// <remarks>
    /// The writes take effect in each attempt, and stay if it fails. <c>SaveChanges</c> also saves the changes that the context
    /// has tracked before. In other code, this method only calls the function.
    /// </remarks>
    /// <param name="database">The context that the function may save.</param>
    /// <param name="write">The function that calls <c>SaveChanges</c>, <c>ExecuteUpdate</c> or a similar method.</param>
    public static Task RunRepeatableAsync(this DbContext database, Func<Task> write)
    {
        ArgumentNullException.ThrowIfNull(database);
        ArgumentNullException.ThrowIfNull(write);
        return RequestSaveGuard.AllowAsync(database, write);
    }

    private static Task<bool> CommitAttemptAsync(
        AttemptContext context, DbContext database, Func<Task> function, IsolationLevel? level, CancellationToken token)
    {
        ArgumentNullException.ThrowIfNull(context);
        ArgumentNullException.ThrowIfNull(function);
        if (context is not (EventContext or RecurringJobContext))
        {
            throw new InvalidOperationException("A batch cannot commit in SQL. Implement IEventHandler instead of IBatchHandler.");
        }

        var delivery = context.Attempt;
        return delivery.RunFinalCommitAsync(async () =>
        {
            var id = InboxMark.IdOf(delivery.Mark.DeliveryId, delivery.IsGivingUp);
            var commit = new SqlCommit(database, id, level, delivery.Token);
            var mark = await commit.RunAsync(ChangeAsync, token).ConfigureAwait(false);
            return mark.CommitId == commit.CommitId;
        });

        async Task<string?> ChangeAsync()
        {
            await function().ConfigureAwait(false);
            return null;
        }
    }

    private static async Task<Next<T>> CommitStepAsync<T>(
        StepContext context, DbContext database, Func<Task<Next<T>>> function, IsolationLevel? level, CancellationToken token)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(context);
        ArgumentNullException.ThrowIfNull(function);
        return await CommitResultAsync(context.BeginInboxCommit(), database, ChangeAsync, level, token).ConfigureAwait(false);

        async Task<Next> ChangeAsync()
        {
            var next = await function().ConfigureAwait(false);
            return next.Untyped;
        }
    }

    private static Task<Next> CommitUndoAsync(
        StepContext context, DbContext database, Func<Task> function, IsolationLevel? level, CancellationToken token)
    {
        ArgumentNullException.ThrowIfNull(context);
        ArgumentNullException.ThrowIfNull(function);
        var step = context.BeginInboxCommit();
        if (!step.IsUndo)
        {
            throw Misuse.Create(
                "A step's result must be committed with its work. Let the function passed to CommitAsync return "
                + "Next.Continue(state), and return the result of CommitAsync.");
        }

        return CommitResultAsync(step, database, ChangeAsync, level, token);

        async Task<Next> ChangeAsync()
        {
            await function().ConfigureAwait(false);
            return new Next();
        }
    }

    private static Task<Next> CommitResultAsync(
        IStepCommit step, DbContext database, Func<Task<Next>> function, IsolationLevel? level, CancellationToken token)
    {
        return step.Work.RunFinalCommitAsync(async () =>
        {
            var commit = new SqlCommit(database, InboxMark.IdOf(step.Id), level, step.Token);
            var mark = await commit.RunAsync(ChangeAsync, token).ConfigureAwait(false);
            step.Accept(new InboxEntry(mark.Result));
            return step.Decode();
        });

        async Task<string?> ChangeAsync() => step.Encode(await function().ConfigureAwait(false));
    }
}
