using System.Net;
using System.Net.Sockets;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// A simple connection to one server or Sentinel, for commands about the node itself. Not safe for concurrent use. After any failure other
/// than an error reply, open a new connection.
/// </summary>
/// <remarks>
/// StackExchange.Redis is unsuitable here. It sends its own commands and reconnects silently, which hides restarts and role changes.
/// </remarks>
internal sealed class NodeConnection : IAsyncDisposable
{
    // DiagnoseAsync uses a shorter timeout than commands do, so it has finished by the time a waiting command fails.
    private static readonly TimeSpan s_check = TimeSpan.FromSeconds(2);

    private readonly TcpClient _client;
    private readonly TimeSpan _bound;
    private readonly bool _isSecure;

    private NodeConnection(EndPoint node, TcpClient client, RespStream stream, TimeSpan bound, bool isSecure)
    {
        Node = node;
        _client = client;
        Stream = stream;
        _bound = bound;
        _isSecure = isSecure;
    }

    public EndPoint Node { get; }

    /// <summary>Gets the stream, for exchanges that are more complex than a command and its reply, such as replication.</summary>
    public RespStream Stream { get; }

    /// <summary>Connects to a node and authenticates.</summary>
    /// <param name="node">The node's own address, which its certificate must name.</param>
    /// <param name="reachedAt">The address to connect to; null to let the tunnel in the options choose it.</param>
    /// <param name="options">The credentials and TLS settings.</param>
    /// <param name="bound">The timeout for connecting and for each command.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public static async Task<NodeConnection> OpenAsync(
        EndPoint node, EndPoint? reachedAt, ConfigurationOptions options, TimeSpan bound, CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var connectBound = NodeTls.ConnectTimeout(options, bound);
        deadline.CancelAfter(connectBound);
        var client = new TcpClient { NoDelay = true };
        var isGreeting = false;
        var tunnel = reachedAt is null ? options.Tunnel : null;
        reachedAt ??= node;
        try
        {
            reachedAt = await NodeAddress.ResolveAsync(reachedAt, tunnel, deadline.Token).ConfigureAwait(false) ?? node;
            var (host, port) = NodeAddress.HostAndPort(reachedAt);
            await client.ConnectAsync(host, port, deadline.Token).ConfigureAwait(false);
            System.IO.Stream stream = client.GetStream();
            if (options.Ssl)
            {
                isGreeting = true;
                stream = await NodeTls.AuthenticateAsync(stream, options, node, deadline.Token).ConfigureAwait(false);
                isGreeting = false;
            }
            var connection = new NodeConnection(reachedAt, client, new RespStream(stream), bound, options.Ssl);
            if (!string.IsNullOrEmpty(options.Password))
            {
                await connection.ExecuteAsync(cancellationToken,
                    string.IsNullOrEmpty(options.User) ? ["AUTH", options.Password] : ["AUTH", options.User, options.Password])
                        .ConfigureAwait(false);
            }
            return connection;
        }
        catch (OperationCanceledException e) when (isGreeting && !cancellationToken.IsCancellationRequested)
        {
            client.Dispose();
            throw new TlsMismatchException(reachedAt, $"the server did not answer the TLS handshake within "
                + $"{connectBound.TotalMilliseconds:0} ms: it is frozen, or uses plain text on this port", e);
        }
        catch (Exception e)
        {
            client.Dispose();
            throw isGreeting && TlsFailure.Explain(e) is { } cause ? new TlsMismatchException(reachedAt, cause, e)
                : Translated(e, reachedAt, connectBound, cancellationToken);
        }
    }

    /// <summary>
    /// Connects to a node, and returns the error if the TLS handshake fails or the node rejects the credentials. Returns null if the
    /// connection succeeds, the node is unavailable, or the call is cancelled.
    /// </summary>
    /// <remarks>
    /// StackExchange.Redis does not reliably report these errors. It remembers only why its first connection attempt failed, and the server
    /// may not have been running at that time.
    /// </remarks>
    /// <param name="options">The connection options, including the tunnel that maps addresses.</param>
    /// <param name="node">The node's own address.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public static async Task<Exception?> DiagnoseAsync(
        ConfigurationOptions options, EndPoint node, CancellationToken cancellationToken)
    {
        try
        {
            var connection = await OpenAsync(node, reachedAt: null, options, s_check, cancellationToken).ConfigureAwait(false);
            await using var connectionScope = connection.ConfigureAwait(false);
            await connection.ExecuteAsync(cancellationToken, "PING").ConfigureAwait(false);
            return null;
        }
        catch (Exception e) when (e is TlsMismatchException || RedisFailure.IsAuthenticationFailure(e))
        {
            return e;
        }
        catch (Exception)
        {
            // The caller already has an exception to report.
            return null;
        }
    }

    public async Task<object?> ExecuteAsync(CancellationToken cancellationToken, params object[] command)
        => (await PipelineAsync(cancellationToken, command).ConfigureAwait(false))[0];

    /// <summary>Sends all commands and reads all replies. If any of the replies is an error, throws the first one.</summary>
    public async Task<IReadOnlyList<object?>> PipelineAsync(CancellationToken cancellationToken, params object[][] commands)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(_bound);
        try
        {
            await Stream.WriteAsync(deadline.Token, commands).ConfigureAwait(false);
            var replies = new object?[commands.Length];
            RedisServerException? error = null;
            for (var i = 0; i < replies.Length; i++)
            {
                try
                {
                    replies[i] = await Stream.ReadAsync(deadline.Token).ConfigureAwait(false);
                }
                catch (RedisServerException e)
                {
                    error ??= e;
                }
            }
            return error is null ? replies : throw error;
        }
        catch (IOException e) when (Stream.Position == 0)
        {
            // With TLS 1.3, a server rejects a missing client certificate only after the handshake.
            throw new TlsMismatchException(Node, TlsFailure.Explain(e) ?? "the server closed the connection without an answer: "
                + (_isSecure ? "if it requires a client certificate, set sslCertificateFile and sslKeyFile"
                    : "if it expects TLS, the connection string needs ssl=true"), e);
        }
        catch (Exception e)
        {
            throw Translated(e, Node, _bound, cancellationToken);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await Stream.DisposeAsync().ConfigureAwait(false);
        _client.Dispose();
    }

    private static Exception Translated(Exception e, EndPoint node, TimeSpan bound, CancellationToken cancellationToken) => e switch
    {
        OperationCanceledException when cancellationToken.IsCancellationRequested => e,
        OperationCanceledException =>
            new TimeoutException($"{EndPointCollection.ToString(node)} did not answer within {bound.TotalMilliseconds:0} ms.", e),
        SocketException or ObjectDisposedException => new IOException($"{EndPointCollection.ToString(node)}: {e.Message}", e),
        _ => e,
    };
}
