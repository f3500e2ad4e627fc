using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Lets a client reconnect immediately after the primary has changed, and otherwise every half second.
/// </summary>
/// <remarks>
/// The client calls this policy at each heartbeat, also while an attempt has outlasted the connect timeout. If the policy
/// allows a retry, the client abandons that attempt.
/// <para>
/// A TLS handshake gets up to 5 seconds, because it can be slow on a busy machine. Also, a client that abandons its
/// first handshake never reports why later ones fail.
/// </para>
/// </remarks>
internal sealed class FastReconnectPolicy : IReconnectRetryPolicy
{
    private static readonly TimeSpan s_retryInterval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_handshakeTimeout = TimeSpan.FromSeconds(5);

    // The precision with which the client measures elapsed time.
    private static readonly TimeSpan s_clockResolution = TimeSpan.FromMilliseconds(20);

    private readonly PrimaryRoute? _route;
    private readonly Action<EndPoint, ConnectionType, Socket>? _innerCallback;
    private readonly ConcurrentDictionary<(EndPoint, ConnectionType), (Socket Socket, long Start)> _attempts = new();

    private FastReconnectPolicy(PrimaryRoute? route, Action<EndPoint, ConnectionType, Socket>? innerCallback)
    {
        _route = route;
        _innerCallback = innerCallback;
    }

    private TimeProvider Clock => _route?.Clock ?? TimeProvider.System;

    /// <summary>Applies this policy to the options of one connection.</summary>
    /// <param name="options">
    /// The options. If you clone them for another connection, call this method for the clone too.
    /// </param>
    /// <param name="route">The route whose changes trigger a reconnect; null if there is none.</param>
    public static void Use(ConfigurationOptions options, PrimaryRoute? route)
    {
        var innerCallback = options.BeforeSocketConnect;
        if (innerCallback?.Target is FastReconnectPolicy previous)
        {
            innerCallback = previous._innerCallback;
        }

        var policy = new FastReconnectPolicy(route, innerCallback);
        options.ReconnectRetryPolicy = policy;
        options.BeforeSocketConnect = options.Ssl ? policy.Begin : policy._innerCallback;
    }

    public bool ShouldRetry(long currentRetryCount, int timeElapsedMillisecondsSinceLastRetry)
    {
        var elapsed = TimeSpan.FromMilliseconds(timeElapsedMillisecondsSinceLastRetry);
        var changedAt = _route?.ChangedAt ?? 0;
        if (changedAt > 0 && Clock.GetElapsedTime(changedAt) < elapsed)
        {
            // The primary has changed since the last attempt.
            return true;
        }

        if (elapsed < s_retryInterval)
        {
            return false;
        }

        return elapsed >= s_handshakeTimeout || !IsInHandshake(elapsed);
    }

    /// <summary>
    /// Returns true if the attempt that started <paramref name="elapsed"/> ago is still in its handshake. The client
    /// closes the socket of a failed attempt. Later attempts are ignored, because they belong to other connections.
    /// </summary>
    private bool IsInHandshake(TimeSpan elapsed)
    {
        var first = _attempts.Values
            .Where(attempt => Clock.GetElapsedTime(attempt.Start) <= elapsed + s_clockResolution)
            .OrderBy(attempt => attempt.Start)
            .FirstOrDefault();
        return first.Socket is { Connected: true };
    }

    private void Begin(EndPoint node, ConnectionType type, Socket socket)
    {
        // A NodeLink with the same options opens sockets of no type, which say nothing about this client.
        if (type != ConnectionType.None)
        {
            _attempts[(node, type)] = (socket, Clock.GetTimestamp());
        }

        _innerCallback?.Invoke(node, type, socket);
    }
}
