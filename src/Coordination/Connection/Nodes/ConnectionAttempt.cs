using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>Connects through StackExchange.Redis, and adds support for cancellation.</summary>
internal static class ConnectionAttempt
{
    /// <summary>Connects to Redis. If the caller cancels, the connection is closed as soon as it opens.</summary>
    public static async Task<ConnectionMultiplexer> ConnectAsync(
        ConfigurationOptions options,
        CancellationToken cancellationToken = default)
    {
        var connecting = Background.Start(() => ConnectionMultiplexer.ConnectAsync(options));
        try
        {
            return await connecting.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            _ = connecting.Observed().ContinueWith(
                static task => task.Result.Dispose(),
                CancellationToken.None,
                TaskContinuationOptions.OnlyOnRanToCompletion | TaskContinuationOptions.ExecuteSynchronously,
                TaskScheduler.Default);
            throw;
        }
    }
}
