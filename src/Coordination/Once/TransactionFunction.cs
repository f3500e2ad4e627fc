using System.Runtime.CompilerServices;

namespace AspireRedis.Coordination;

/// <summary>Refuses functions that would keep running after their transaction has committed.</summary>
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
