using System.Data.Common;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Queue;

/// <summary>Runs the application's code for a delivery in a service scope of its own.</summary>
internal static class HandlerScope
{
    /// <summary>
    /// Returns true if a SQL inbox has recorded the event as handled. Redis has no record of such a commit.
    /// </summary>
    public static async Task<bool> IsHandledInSqlAsync(IServiceScopeFactory scopes, Delivery delivery)
    {
        using var scope = scopes.CreateScope();
        foreach (var outbox in scope.ServiceProvider.GetServices<IOutbox>())
        {
            if (await outbox.HasHandledAsync(delivery.Mark.DeliveryId, delivery.Token).ConfigureAwait(false))
            {
                return true;
            }
        }

        return false;
    }

    public static async Task RunAsync(IServiceScopeFactory scopes, Delivery delivery, Func<IServiceProvider, Task> callAsync)
    {
        delivery.Enter();
        var scope = scopes.CreateAsyncScope();
        await using var disposal = scope.ConfigureAwait(false);
        try
        {
            await delivery.RunAsync(() => callAsync(scope.ServiceProvider)).ConfigureAwait(false);
            delivery.CommitFailure?.Throw();
        }
        catch (Exception e) when (IsDatabaseError(e))
        {
            // During an outage of the database, this throws an exception that does not count as a failure of the event.
            await IsHandledInSqlAsync(scopes, delivery).ConfigureAwait(false);
            throw;
        }

        static bool IsDatabaseError(Exception? e) => e is DbException || (e is not null && IsDatabaseError(e.InnerException));
    }
}
