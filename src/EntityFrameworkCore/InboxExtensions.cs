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
        => CommitWithoutResultAsync(context, database, transaction, level: null, cancellationToken);

    /// <summary>Makes the final commit of a handler or a job at the given isolation level.</summary>
    /// <inheritdoc cref="CommitAsync(AttemptContext, DbContext, Func{Task}, CancellationToken)"/>
    public static Task<bool> CommitAsync(
        this AttemptContext context,
        DbContext database,
        Func<Task> transaction,
        IsolationLevel isolationLevel,
        CancellationToken cancellationToken = default)
        => CommitWithoutResultAsync(context, database, transaction, isolationLevel, cancellationToken);

    /// <summary>Makes the final commit of a handler or a job as one SQL transaction, and returns the result of its function.</summary>
    /// <returns>Whether this call has committed and, if it has, the result of the run that was committed.</returns>
    /// <inheritdoc cref="CommitAsync(AttemptContext, DbContext, Func{Task}, CancellationToken)"/>
    public static Task<FinalCommitResult<TResult>> CommitAsync<TResult>(
        this AttemptContext context,
        DbContext database,
        Func<Task<TResult>> transaction,
        CancellationToken cancellationToken = default)
        => CommitAttemptAsync(context, database, transaction, level: null, cancellationToken);

    /// <summary>Makes the final commit of a handler or a job at the given isolation level, and returns its function's result.</summary>
    /// <inheritdoc cref="CommitAsync{TResult}(AttemptContext, DbContext, Func{Task{TResult}}, CancellationToken)"/>
    public static Task<FinalCommitResult<TResult>> CommitAsync<TResult>(
        this AttemptContext context,
        DbContext database,
        Func<Task<TResult>> transaction,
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

    /// <summary>
    /// Lets a handler, a job, a step or an idempotent request save a context outside its final commit, because repeating
    /// these writes does no harm.
    /// </summary>
    /// <remarks>
    /// The writes take effect in each attempt, and stay if it fails. <c>SaveChanges</c> also saves the changes that the context
    /// has tracked before. To save several contexts, nest the calls. In other code, this method only calls the function.
    /// </remarks>
    /// <param name="database">The context that the function may save.</param>
    /// <param name="write">The function that calls <c>SaveChanges</c>, <c>ExecuteUpdate</c> or a similar method.</param>
    public static Task RunRepeatableAsync(this DbContext database, Func<Task> write)
    {
        ArgumentNullException.ThrowIfNull(database);
        ArgumentNullException.ThrowIfNull(write);
        return SaveGuard.AllowAsync(database, write);
    }

    private static async Task<bool> CommitWithoutResultAsync(
        AttemptContext context, DbContext database, Func<Task> function, IsolationLevel? level, CancellationToken token)
    {
        ArgumentNullException.ThrowIfNull(function);
        var commit = await CommitAttemptAsync(context, database, ChangeAsync, level, token).ConfigureAwait(false);
        return commit.HasCommitted;

        async Task<object?> ChangeAsync()
        {
            await function().ConfigureAwait(false);
            return null;
        }
    }

    private static Task<FinalCommitResult<T>> CommitAttemptAsync<T>(
        AttemptContext context, DbContext database, Func<Task<T>> function, IsolationLevel? level, CancellationToken token)
    {
        ArgumentNullException.ThrowIfNull(context);
        ArgumentNullException.ThrowIfNull(function);
        TransactionFunction.Validate<T>(_ => function());
        if (context is not (EventContext or RecurringJobContext))
        {
            throw Misuse.Create(
                "A batch cannot commit in SQL. Implement IEventHandler instead of IBatchHandler. "
                + "Only if the writes may repeat, make them inside database.RunRepeatableAsync(...).");
        }

        var delivery = context.Attempt;
        Dictionary<Guid, T> results = [];
        return delivery.RunFinalCommitAsync(async () =>
        {
            var key = new InboxKey(delivery.Mark.DeliveryId) { IsGivingUp = delivery.IsGivingUp };
            var commit = new InboxCommit(database, key, level, ChangeAsync) { Lost = delivery.Token };
            var entry = await InboxOf(database).CommitAsync(commit, token).ConfigureAwait(false);
            var hasCommitted = results.TryGetValue(entry.CommitId, out var result);
            return new FinalCommitResult<T>(hasCommitted, result!);
        });

        async Task<string?> ChangeAsync(IInboxRun run)
        {
            results[run.CommitId] = await function().ConfigureAwait(false);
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
            var commit = new InboxCommit(database, new InboxKey(step.Id), level, ChangeAsync) { Lost = step.Token };
            var entry = await InboxOf(database).CommitAsync(commit, token).ConfigureAwait(false);
            step.Accept(entry);
            return step.Decode();
        });

        async Task<string?> ChangeAsync(IInboxRun run) => step.Encode(await function().ConfigureAwait(false));
    }

    private static Inbox InboxOf(DbContext database) => PendingEvents.Of(database).Outbox.Inbox;
}
