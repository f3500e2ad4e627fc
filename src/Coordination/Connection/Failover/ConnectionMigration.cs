using System.Net;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Moves the shared connection from the old primary to the new one. Meanwhile, <see cref="PrimaryRoute.Gate"/> holds
/// back new commands.
/// </summary>
/// <remarks>
/// First, the connection sends <c>ROLE</c> to the old primary. Redis replies in order, so this reply shows that all
/// earlier commands have been answered. Then the sockets are closed, and the clients reconnect to the new primary.
/// <para>
/// In a planned switchover, the old primary is still running, and is polled until it reports its demotion. After a
/// failover, it may be dead, frozen or unreachable. Commands that it does not answer promptly are abandoned. Otherwise,
/// it could still execute buffered commands when it resumes after a pause.
/// </para>
/// </remarks>
/// <param name="route">The route that the connections follow.</param>
/// <param name="planned">true for a planned switchover.</param>
/// <param name="logger">The logger.</param>
/// <param name="renew">
/// true to reconnect even if the node is the same. A client that last saw the node as a replica refuses to send writes
/// to it, and rechecks its role only once a minute.
/// </param>
internal sealed class ConnectionMigration(PrimaryRoute route, bool planned, ILogger logger, bool renew = false)
{
    private static readonly TimeSpan s_stepTimeout = TimeSpan.FromSeconds(1);

    // A running server answers within this time. A frozen one must not delay commands for longer.
    private static readonly TimeSpan s_failoverDrainTimeout = TimeSpan.FromMilliseconds(25);
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(10);

    /// <summary>Points the route to another node, and moves the connections there in the background.</summary>
    public static void Begin(PrimaryRoute route, EndPoint former, EndPoint node, bool planned, ILogger logger)
    {
        route.Follow(node, planned);
        try
        {
            route.Observer.OnPrimaryChanged(former, node, planned);
        }
        finally
        {
            // Do this even if the observer throws. Otherwise, the gate would stay closed.
            _ = new ConnectionMigration(route, planned, logger).RunAsync();
        }
    }

    public async Task RunAsync()
    {
        var nextChange = route.Changed;
        try
        {
            if (route.Connection is { } connection)
            {
                await DrainAsync(connection).ConfigureAwait(false);
            }

            if (renew)
            {
                route.CloseAll();
            }
            else
            {
                route.Fence(dedicated: !planned);
            }

            await WaitForNewPrimaryAsync().ConfigureAwait(false);
        }
        finally
        {
            // Open the gate even after an error. Some commands may then fail, but none waits forever.
            route.OpenGate();
        }

        if (!planned)
        {
            return;
        }

        // Give the dedicated connections time to receive their last replies.
        await Task.Delay(s_stepTimeout, route.Clock).ConfigureAwait(false);

        // After a second switchover, this would also close connections that still wait for their replies.
        if (!nextChange.IsCompleted)
        {
            route.Fence(dedicated: true);
        }
    }

    /// <summary>Waits until the old primary has answered all commands or the connection is lost.</summary>
    private async Task DrainAsync(IConnectionMultiplexer connection)
    {
        var start = route.Clock.GetTimestamp();
        var timeout = planned ? s_stepTimeout : s_failoverDrainTimeout;
        try
        {
            if (!planned && !connection.IsConnected)
            {
                // No command is waiting for a reply. The client sends its queued commands after it reconnects.
                return;
            }

            while (true)
            {
                var remaining = timeout - route.Clock.GetElapsedTime(start);
                if (remaining <= TimeSpan.Zero)
                {
                    return;
                }

                var isPrimary = await IsPrimaryAsync(connection, remaining).ConfigureAwait(false);
                if (!isPrimary || !planned)
                {
                    return;
                }

                await Task.Delay(s_pollInterval, route.Clock).ConfigureAwait(false);
            }
        }
        catch (Exception e)
        {
            // Ignore all errors. For example, the client refuses to send ROLE if the connection string has "$ROLE=".
            logger.LogDebug(e, "The old primary did not answer all commands.");
        }
    }

    /// <summary>Waits until the connection leads to the new primary.</summary>
    /// <remarks>
    /// The client takes a moment to notice that its socket was closed. Until then, it would accept commands and lose
    /// them, and their outcome would be unknown.
    /// </remarks>
    private async Task WaitForNewPrimaryAsync()
    {
        var start = route.Clock.GetTimestamp();
        while (route.Connection is { } connection)
        {
            var remaining = s_stepTimeout - route.Clock.GetElapsedTime(start);
            if (remaining <= TimeSpan.Zero)
            {
                return;
            }

            try
            {
                if (await IsPrimaryAsync(connection, remaining).ConfigureAwait(false))
                {
                    return;
                }
            }
            catch (ObjectDisposedException)
            {
                return;
            }
            catch (Exception)
            {
                // The command was sent on the closed socket, or the client refused to send it.
            }

            await Task.Delay(s_pollInterval, route.Clock).ConfigureAwait(false);
        }
    }

    private static async Task<bool> IsPrimaryAsync(IConnectionMultiplexer connection, TimeSpan timeout)
    {
        var role = await connection.GetDatabase().ExecuteAsync("ROLE").WaitAsync(timeout).ConfigureAwait(false);
        return (string?)role[0] == "master";
    }
}
