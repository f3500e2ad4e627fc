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

    // A service often starts together with its Redis, and is faster. A region that becomes active also reconnects within this time.
    private static readonly TimeSpan s_warningDelay = TimeSpan.FromSeconds(10);

    private volatile bool _hasStopped;
    private volatile string? _node;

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
        _ = WarnIfDisconnectedAsync(connection);
    }

    public Task StopAsync(CancellationToken cancellationToken)
    {
        _hasStopped = true;
        return Task.CompletedTask;
    }

    private async Task WarnIfDisconnectedAsync(ConnectionMultiplexer connection)
    {
        // Waiting does not mend a wrong password or certificate, unless a region is changing its role.
        var isMisconfigured = deployment.Guard is null && deployment.Topology.Any.Diagnosis.Error is not null;
        if (!connection.IsConnected && !isMisconfigured)
        {
            await Task.Delay(s_warningDelay, deployment.Clock).ConfigureAwait(false);
        }

        if (connection.IsConnected || deployment.IsCluster || deployment.Guard?.Standby is not null || _hasStopped)
        {
            return;
        }

        var primary = deployment.Topology.Any;
        var reason = primary.Diagnosis.Error?.Message ?? "If this continues, check the connection string.";
        logger.LogWarning("Could not connect to Redis at {Nodes}. The client keeps trying. {Reason}", primary.Address, reason);
    }

    /// <summary>Logs when the connection is lost or restored. The returned task completes when the connection is open.</summary>
    private Task Watch(ConnectionMultiplexer connection)
    {
        var connected = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _node = deployment.Topology.Any.Address;
        connection.ConnectionFailed += (_, failure) => _ = LogFailureAsync(failure);
        connection.ConnectionRestored += (_, e) =>
        {
            _node = deployment.Topology.Any.Address;
            logger.LogInformation("The {ConnectionType} connection to {Node} is restored.", e.ConnectionType, NodeOf(e));
            connected.TrySetResult();
            deployment.Reconnected.Raise();
        };
        if (connection.IsConnected)
        {
            connected.TrySetResult();
        }

        return connected.Task;
    }

    // If a route leads to the primary, the client's endpoint is only a name. The route may already lead to the next primary.
    private string? NodeOf(ConnectionFailedEventArgs change)
        => deployment.Topology.Any.Route is null ? EndPointCollection.ToString(change.EndPoint) : _node;

    private async Task LogFailureAsync(ConnectionFailedEventArgs failure)
    {
        var node = NodeOf(failure);
        if (deployment.Primaries is [{ Route.IsSwitchingOver: true }])
        {
            // The library closed the connection itself.
            logger.LogInformation(
                "The {ConnectionType} connection to {Node} is moving to the new primary.",
                failure.ConnectionType,
                node);
            return;
        }

        var isSettled = await RegionGrace.StaysSettledAsync(deployment).ConfigureAwait(false);
        logger.Log(
            isSettled ? LogLevel.Warning : LogLevel.Debug,
            "The {ConnectionType} connection to {Node} failed: {FailureType}",
            failure.ConnectionType,
            node,
            TlsFailure.Explain(failure.Exception) ?? $"{failure.FailureType}");
    }
}
