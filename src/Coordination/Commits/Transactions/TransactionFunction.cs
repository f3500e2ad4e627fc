using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;

namespace AspireRedis.Coordination;

/// <summary>Adapts the functions of transactions, and refuses those that would keep running after their commit.</summary>
internal static class TransactionFunction
{
    public const string NotAwaited
        = "The function must return Task or nothing. Otherwise, only a part of it may be committed. "
        + "For a ValueTask, write 'async tx => await ...'. To ignore another value, use a lambda with braces.";

    public static Func<IRedisTransaction, Task> From(Action<IRedisTransaction> transaction)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        if (transaction.Method.IsDefined(typeof(AsyncStateMachineAttribute), inherit: false))
        {
            throw new ArgumentException(
                "The function is 'async void', so it cannot be awaited. Let it return Task.", nameof(transaction));
        }

        return tx =>
        {
            transaction(tx);
            return Task.CompletedTask;
        };
    }

    /// <summary>Runs the function of a final commit, and returns its exception; null if it has succeeded.</summary>
    /// <remarks>
    /// For a duplicate, the function may fail only because it sees the changes of the first commit. The caller therefore
    /// checks for that commit before it throws. Checking before the function runs would cost a round trip.
    /// </remarks>
    public static async Task<ExceptionDispatchInfo?> TryRunAsync(Func<Task> function)
    {
        try
        {
            await function().ConfigureAwait(false);
            return null;
        }
        catch (Exception e) when (MayDependOnReads(e))
        {
            return ExceptionDispatchInfo.Capture(e);
        }
    }

    /// <summary>Returns true if an exception counts only when the commit finds the values unchanged that the function has read.</summary>
    public static bool MayDependOnReads(Exception failure) => !RedisFailure.IsOutage(failure) && failure is not ProjectionNotReadyException;

    public static void Validate<T>(Func<IRedisTransaction, Task<T>> transaction)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        var type = typeof(T);
        var definition = type.IsGenericType ? type.GetGenericTypeDefinition() : type;
        var isValueTask = definition == typeof(ValueTask) || definition == typeof(ValueTask<>);
        if (isValueTask || type.IsAssignableTo(typeof(Task)))
        {
            throw new ArgumentException(
                "The function's result is a task that nobody awaits. Await it inside.", nameof(transaction));
        }
    }
}
