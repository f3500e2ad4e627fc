using System.Net.Sockets;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Reconnects after a failover if the deployment has a single address, such as the name of a managed service or a
/// Kubernetes Service. Safe for concurrent use.
/// </summary>
/// <remarks>
/// The address leads to the new primary, but open connections can stay on the old one. This class therefore checks the
/// server's role every two seconds and after a failed command. If the server has become a replica or does not answer,
/// this class closes all connections. Each client then resolves the name again and reconnects.
/// </remarks>
/// <param name="inner">The tunnel that the options had before.</param>
/// <param name="replyTimeout">The time to wait for a reply before the server is considered unavailable.</param>
/// <param name="logger">The logger.</param>
internal sealed class AddressFollower(Tunnel? inner, TimeSpan replyTimeout, ILogger logger, TimeProvider clock)
    : DelegatingTunnel(inner), IPrimarySource
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_addressInterval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_minInterval = TimeSpan.FromMilliseconds(250);

    private readonly HashSet<Socket> _sockets = [];
    private TaskCompletionSource _failed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    // The sockets that may lead to the server of the last address check: those that were open then, and those that were
    // opened before any of them closed. Guarded by _sockets.
    private List<Socket> _earlierSockets = [];

    // A client may connect to a replica on purpose. It stays there until it has seen a primary, or one of its commands
    // has failed.
    private volatile bool _needsPrimary;

    // Some servers do not report their role, or always claim to be the primary. Only a rejected write then shows the
    // demotion.
    private volatile bool _hasRejectedWrite;

    /// <summary>Checks the server immediately. Call this when a command has failed.</summary>
    public void ReportFailure(Exception failure)
    {
        if (failure is RedisServerException { Kind: RedisErrorKind.ReadOnly })
        {
            _hasRejectedWrite = true;
        }

        _needsPrimary = true;
        Volatile.Read(ref _failed).TrySetResult();
    }

    /// <summary>Checks the server of a connection until the token is cancelled.</summary>
    public async Task WatchAsync(IConnectionMultiplexer connection, CancellationToken stopping)
    {
        string? problem = null;
        while (true)
        {
            await Task.Delay(s_minInterval, clock, stopping).ConfigureAwait(false);
            if (problem is not null || !connection.IsConnected)
            {
                // The rejections so far may have come through connections that are now closed.
                _hasRejectedWrite = false;
            }

            var delay = problem is null ? s_interval - s_minInterval : TimeSpan.Zero;
            await Task.WhenAny(_failed.Task, Task.Delay(delay, clock, stopping)).ConfigureAwait(false);
            Volatile.Write(ref _failed, new(TaskCreationOptions.RunContinuationsAsynchronously));
            if (!connection.IsConnected)
            {
                continue;
            }

            var previous = problem;
            problem = await FindProblemAsync(connection, stopping).ConfigureAwait(false);
            if (problem is not null)
            {
                var level = problem == previous ? LogLevel.Debug : LogLevel.Warning;
                logger.Log(level, "The Redis server {Problem}. Connecting again.", problem);
                ResetAll();
            }
        }
    }

    /// <summary>
    /// Regularly opens a new connection, to check whether the address now leads to a promoted replica. A former primary
    /// that is still writable looks healthy to the connections that have stayed on it.
    /// </summary>
    public Task WatchAddressAsync(ConfigurationOptions options, CancellationToken stopping)
    {
        string? knownId = null;
        return Loop.EveryAsync(
            s_addressInterval,
            clock,
            CheckAsync,
            e => logger.LogDebug(e, "Could not check which server the address leads to."),
            stopping,
            startNow: true);

        async Task CheckAsync()
        {
            var link = new NodeLink(options.EndPoints[0], reachedAt: null, options, replyTimeout);
            ReplicationInfo server;
            await using (link.ConfigureAwait(false))
            {
                server = await ReplicationInfo.ReadAsync(link, stopping).ConfigureAwait(false);
            }

            var isPromoted = server.Id != knownId && server.SecondId == knownId;
            knownId = server.Id;
            bool haveSomeStayed;
            lock (_sockets)
            {
                haveSomeStayed = !_earlierSockets.TrueForAll(IsClosed);
                _earlierSockets = [.. _sockets.Where(socket => !IsClosed(socket))];
            }

            // After most failovers, all connections have already been replaced, and a second interruption is not
            // needed.
            if (isPromoted && haveSomeStayed)
            {
                logger.LogWarning("The address of Redis now leads to a promoted replica. Connecting again.");
                ResetAll();
            }
        }
    }

    protected override void OnConnected(Socket socket)
    {
        lock (_sockets)
        {
            _sockets.RemoveWhere(IsClosed);
            _sockets.Add(socket);
            if (!_earlierSockets.Exists(IsClosed))
            {
                _earlierSockets.Add(socket);
            }
        }
    }

    private static bool IsClosed(Socket socket) => socket.SafeHandle.IsClosed;

    private async Task<string?> FindProblemAsync(IConnectionMultiplexer connection, CancellationToken stopping)
    {
        const string Demoted = "is a replica";

        // The client reads the role when it connects, and then sends no writes to a replica.
        var primary = Array.Find(connection.GetServers(), server => server.IsConnected && !server.IsReplica);
        if (primary is null)
        {
            return _needsPrimary ? Demoted : null;
        }

        _needsPrimary = true;
        try
        {
            var reply = primary.ExecuteAsync("INFO", "replication");
            await ((Task)reply).WaitAsync(replyTimeout, stopping)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

            // If this instance was suspended, the reply has arrived, but has not been read yet.
            var info = await reply.WaitAsync(s_minInterval, stopping).ConfigureAwait(false);
            var isPrimary = ReplicationInfo.Parse((string)info!).IsPrimary;
            return isPrimary && !_hasRejectedWrite ? null : Demoted;
        }
        catch (TimeoutException)
        {
            return "does not answer";
        }
        catch (Exception e) when (e is RedisCommandException || e.IsRedisError())
        {
            // The server has answered with an error, or the client has already noticed that the connection is lost.
            return null;
        }
    }

    private void ResetAll()
    {
        List<Socket> open;
        lock (_sockets)
        {
            open = [.. _sockets];
            _sockets.Clear();
        }

        PrimaryRoute.Reset(open);
    }
}
