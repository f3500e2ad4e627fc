using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Delays the start of the host until Redis is connected, but only for a limited time. Logs when the shared connection is lost or restored.
/// </summary>
internal sealed class ConnectionMonitor(RedisDeployment deployment, ILogger<ConnectionMonitor> logger) : IHostedService
{
    // On a busy machine, the first connection takes several seconds. Services that start before it is ready would log failures.
    private static readonly TimeSpan s_startupWait = TimeSpan.FromSeconds(30);

    // On a busy machine, the client stops waiting before its first connection is ready. This is the additional time to wait.
    private static readonly TimeSpan s_firstConnectionGrace = TimeSpan.FromSeconds(2);

    public async Task StartAsync(CancellationToken cancellationToken)
    {
        if (deployment.Topology is not OwnConnectionTopology { Connecting: var connecting } own)
        {
            // The cluster client logs its own connections. An application that passes its own connection logs that connection itself.
            await deployment.Connected.WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return;
        }

        var timeout = Task.Delay(s_startupWait, deployment.Clock, cancellationToken);
        if (await Task.WhenAny(connecting, timeout).ConfigureAwait(false) != connecting)
        {
            cancellationToken.ThrowIfCancellationRequested();
            _ = connecting.ContinueWith(
                connected => Watch(connected.Result),
                CancellationToken.None,
                TaskContinuationOptions.OnlyOnRanToCompletion,
                TaskScheduler.Default);
            return;
        }

        var connection = await connecting.ConfigureAwait(false);
        await deployment.Connected.WaitAsync(s_startupWait, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (own.Refusal is { } refusal)
        {
            throw refusal;
        }

        if (deployment.IsCluster)
        {
            // The cluster client logs its own connections.
            return;
        }

        await Watch(connection).WaitAsync(s_firstConnectionGrace, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!connection.IsConnected && !deployment.IsCluster)
        {
            var nodes = connection.GetEndPoints(configuredOnly: true).Select(EndPointCollection.ToString);
            var reason = own.Any.Diagnosis.Error?.Message ?? "If this continues, check the connection string.";
            logger.LogWarning(
                "Could not connect to Redis at {Nodes}. The client keeps trying. {Reason}",
                string.Join(", ", nodes),
                reason);
        }
    }

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Logs when the connection is lost or restored. The returned task completes when the connection is open.</summary>
    private Task Watch(ConnectionMultiplexer connection)
    {
        var connected = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        connection.ConnectionFailed += (_, e) => LogFailure(e);
        connection.ConnectionRestored += (_, e) =>
        {
            logger.LogInformation(
                "The {ConnectionType} connection to {Node} is restored.",
                e.ConnectionType,
                EndPointCollection.ToString(e.EndPoint));
            connected.TrySetResult();
        };
        if (connection.IsConnected)
        {
            connected.TrySetResult();
        }

        return connected.Task;
    }

    private void LogFailure(ConnectionFailedEventArgs failure)
    {
        var node = EndPointCollection.ToString(failure.EndPoint);
        if (deployment.Primaries is [{ Route.IsSwitchingOver: true }])
        {
            // The library closed the connection itself.
            logger.LogInformation(
                "The {ConnectionType} connection to {Node} is moving to the new primary.",
                failure.ConnectionType,
                node);
            return;
        }

        logger.LogWarning(
            "The {ConnectionType} connection to {Node} failed: {FailureType}",
            failure.ConnectionType,
            node,
            TlsFailure.Explain(failure.Exception) ?? $"{failure.FailureType}");
    }
}
