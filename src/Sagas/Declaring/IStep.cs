using System.Diagnostics.CodeAnalysis;

namespace AspireRedis.Coordination;

/// <summary>A step of a saga. Each attempt gets the step from its own service scope. See docs/guides/sagas.md.</summary>
/// <typeparam name="T">The state of the saga.</typeparam>
public interface IStep<T>
    where T : class
{
    /// <summary>Does the work, and returns the new state. If the method throws, it is retried.</summary>
    /// <param name="state">The current state.</param>
    /// <param name="context">The id of the saga, and the idempotency key for other systems.</param>
    /// <param name="cancellationToken">A token that is cancelled by the step's timeout, a shutdown, or a long outage of Redis.</param>
    Task<Next<T>> RunAsync(T state, StepContext context, CancellationToken cancellationToken);
}

/// <summary>A step that changes only data in Redis. It is undone only if it has succeeded.</summary>
/// <typeparam name="T">The state of the saga.</typeparam>
[SuppressMessage("Design", "CA1033", Justification = "Only the library calls the method of the base interface.")]
public interface ITransactionalStep<T> : IStep<T>
    where T : class
{
    /// <summary>Runs inside the step's commit. It may run several times, and must have no side effects.</summary>
    /// <param name="state">The current state.</param>
    /// <param name="tx">The transaction. Its changes are committed unless the method throws.</param>
    /// <param name="context">The id of the saga.</param>
    Task<Next<T>> RunAsync(T state, IRedisTransaction tx, StepContext context);

    Task<Next<T>> IStep<T>.RunAsync(T state, StepContext context, CancellationToken cancellationToken)
    {
        return Task.FromResult<Next<T>>(new Next { DecideAsync = DecideAsync });

        async Task<Next> DecideAsync(object current, IRedisTransaction tx)
        {
            var next = await RunAsync((T)current, tx, context).ConfigureAwait(false);
            return next.Untyped;
        }
    }
}

/// <summary>Lets an <see cref="IStep{T}"/> take back its work when the saga fails or is cancelled.</summary>
/// <typeparam name="T">The state of the saga.</typeparam>
public interface IUndo<in T>
    where T : class
{
    /// <summary>Takes back the work. It also runs if the step itself has failed, so there may be nothing to take back.</summary>
    /// <inheritdoc cref="IStep{T}.RunAsync" path="/param"/>
    Task UndoAsync(T state, StepContext context, CancellationToken cancellationToken);
}
