using System.Net;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Text;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// The client for a single server or Sentinel. It connects when the first command is sent. After a failure, the next
/// command reconnects. Safe for concurrent use.
/// </summary>
/// <remarks>
/// StackExchange.Redis is unsuitable here. It sends its own commands and reconnects silently, which hides restarts and
/// role changes.
/// </remarks>
/// <param name="node">The node's own address, which its certificate must name.</param>
/// <param name="reachedAt">The address to connect to; null to let the tunnel in the options choose it.</param>
/// <param name="options">The credentials and TLS settings.</param>
/// <param name="bound">The timeout for connecting and for each command. It does not include the look-up of a name.</param>
internal sealed class NodeLink(EndPoint node, EndPoint? reachedAt, ConfigurationOptions options, TimeSpan bound)
    : IAsyncDisposable
{
    private const int KeepAliveSeconds = 10;

    // DiagnoseAsync uses a shorter timeout than commands do, so it has finished by the time a waiting command fails.
    private static readonly TimeSpan s_diagnosisTimeout = TimeSpan.FromSeconds(2);

    private readonly SemaphoreSlim _commandLock = new(1);
    private RespStream? _stream;

    // The address of the latest connection attempt, for error messages.
    private EndPoint _address = reachedAt ?? node;

    /// <summary>Gets the node's own address.</summary>
    public EndPoint Node => node;

    public string Name { get; } = EndPointCollection.ToString(node);

    /// <summary>Gets the timeout for the look-up of the node's name. The default is the connect timeout of the options.</summary>
    public TimeSpan LookUpTimeout { get; init; } = TimeSpan.FromMilliseconds(options.ConnectTimeout);

    /// <summary>
    /// Connects to a node, and returns the error if the TLS handshake fails or the node rejects the credentials.
    /// Returns null if the connection succeeds, the node is unavailable, or the call is cancelled.
    /// </summary>
    /// <remarks>
    /// StackExchange.Redis does not reliably report these errors. It remembers only why its first connection attempt
    /// failed, and the server may not have been running at that time.
    /// </remarks>
    /// <param name="options">The connection options, including the tunnel that maps addresses.</param>
    /// <param name="node">The node's own address.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public static async Task<Exception?> DiagnoseAsync(
        ConfigurationOptions options,
        EndPoint node,
        CancellationToken cancellationToken)
    {
        var link = new NodeLink(node, reachedAt: null, options, s_diagnosisTimeout);
        await using var linkScope = link.ConfigureAwait(false);
        try
        {
            await link.ExecuteAsync(cancellationToken, "PING").ConfigureAwait(false);
            return null;
        }
        catch (Exception e)
        {
            // For any other failure, the caller already has an exception to report.
            return e is TlsMismatchException || RedisFailure.IsAuthenticationFailure(e) ? e : null;
        }
    }

    /// <summary>Sends a command and returns its reply: a string, a number, an array of replies, or null.</summary>
    /// <inheritdoc cref="PipelineAsync" path="/exception"/>
    public async Task<object?> ExecuteAsync(CancellationToken cancellationToken, params object[] command)
    {
        var replies = await PipelineAsync(cancellationToken, command).ConfigureAwait(false);
        return replies[0];
    }

    /// <summary>
    /// Sends commands and returns their replies. Never sends a command twice: if the connection was lost, this call
    /// fails, and the next call reconnects.
    /// </summary>
    /// <exception cref="RedisServerException">The node replied to a command with an error.</exception>
    /// <exception cref="IOException">The node cannot be reached.</exception>
    /// <exception cref="TimeoutException">The node did not reply in time.</exception>
    public async Task<IReadOnlyList<object?>> PipelineAsync(
        CancellationToken cancellationToken,
        params object[][] commands)
    {
        await _commandLock.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            var stream = _stream ??= await OpenAsync(cancellationToken).ConfigureAwait(false);
            return await ExchangeAsync(stream, commands, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (e is not RedisServerException)
        {
            await DisposeAsync().ConfigureAwait(false);
            throw;
        }
        finally
        {
            _commandLock.Release();
        }
    }

    /// <summary>
    /// Sends commands and returns their replies. Returns null if the node is unavailable or replies with an error.
    /// </summary>
    public async Task<IReadOnlyList<object?>?> TryAsync(CancellationToken cancellationToken, params object[][] commands)
    {
        try
        {
            return await PipelineAsync(cancellationToken, commands).ConfigureAwait(false);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested && e.IsRedisError())
        {
            return null;
        }
    }

    /// <summary>
    /// Opens a separate connection, for exchanges that are more than a command and its reply, such as replication. The
    /// caller must dispose the stream.
    /// </summary>
    /// <inheritdoc cref="PipelineAsync" path="/exception"/>
    public async Task<RespStream> OpenAsync(CancellationToken cancellationToken)
    {
        var stream = new RespStream(await ConnectAsync(cancellationToken).ConfigureAwait(false));
        try
        {
            await LogInAsync(stream, cancellationToken).ConfigureAwait(false);
            return stream;
        }
        catch
        {
            await stream.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    public ValueTask DisposeAsync() => Interlocked.Exchange(ref _stream, null)?.DisposeAsync() ?? default;

    private async Task<Stream> ConnectAsync(CancellationToken cancellationToken)
    {
        var tunnel = reachedAt is null ? options.Tunnel : null;
        var address = await LookUpAsync(tunnel, cancellationToken).ConfigureAwait(false);
        _address = address;

        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var timeout = NodeTls.ConnectTimeout(options, bound);
        deadline.CancelAfter(timeout);
        var socket = CreateSocket();
        var isInHandshake = false;
        try
        {
            options.BeforeSocketConnect?.Invoke(address, ConnectionType.None, socket);
            await socket.ConnectAsync(address, deadline.Token).ConfigureAwait(false);

            Stream? stream = null;
            if (tunnel is not null)
            {
                stream = await tunnel.BeforeAuthenticateAsync(node, ConnectionType.None, socket, deadline.Token)
                    .ConfigureAwait(false);
            }

            stream ??= new NetworkStream(socket, ownsSocket: true);
            if (!options.Ssl)
            {
                return stream;
            }

            isInHandshake = true;
            return await NodeTls.AuthenticateAsync(stream, options, node, deadline.Token).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            socket.Dispose();
            if (isInHandshake
                && !cancellationToken.IsCancellationRequested
                && ExplainHandshake(e, timeout) is { } cause)
            {
                throw new TlsMismatchException(_address, cause, e);
            }

            throw Translate(e, timeout, cancellationToken);
        }
    }

    private async Task<EndPoint> LookUpAsync(Tunnel? tunnel, CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(LookUpTimeout);
        try
        {
            return await NodeAddress.ResolveAsync(reachedAt ?? node, tunnel, deadline.Token).ConfigureAwait(false) ?? node;
        }
        catch (OperationCanceledException e) when (!cancellationToken.IsCancellationRequested)
        {
            throw new TimeoutException($"The look-up of {Name} took longer than {LookUpTimeout.TotalMilliseconds:0} ms.", e);
        }
        catch (SocketException e)
        {
            throw Translate(e, LookUpTimeout, cancellationToken);
        }
    }

    private static string? ExplainHandshake(Exception failure, TimeSpan timeout)
    {
        if (failure is not OperationCanceledException)
        {
            return TlsFailure.Explain(failure);
        }

        return $"the server did not answer the TLS handshake within {timeout.TotalMilliseconds:0} ms: "
            + "it is frozen, or uses plain text on this port";
    }

    private Socket CreateSocket()
    {
        if (node is UnixDomainSocketEndPoint)
        {
            return new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        }

        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };

        // A subscriber never sends anything. Without these probes, it would not notice that the node's machine has
        // restarted.
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, KeepAliveSeconds);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, KeepAliveSeconds);
        return socket;
    }

    private async Task LogInAsync(RespStream stream, CancellationToken cancellationToken)
    {
        if (options.Password is not { Length: > 0 } password)
        {
            return;
        }

        try
        {
            object[] login = options.User is { Length: > 0 } user
                ? ["AUTH", Utf8(user), Utf8(password)]
                : ["AUTH", Utf8(password)];
            await ExchangeAsync(stream, [login], cancellationToken).ConfigureAwait(false);
        }
        catch (RedisServerException rejection)
        {
            // Many Sentinels have no password. They reject every password, but accept commands. A server rejects this
            // command.
            try
            {
                await ExchangeAsync(stream, [["SENTINEL", "MYID"]], cancellationToken).ConfigureAwait(false);
            }
            catch (RedisServerException)
            {
                throw rejection;
            }
        }

        static string Utf8(string text) => RespStream.Bytes.GetString(Encoding.UTF8.GetBytes(text));
    }

    /// <summary>
    /// Sends all commands and reads all replies. If any of the replies is an error, throws the first one.
    /// </summary>
    private async Task<object?[]> ExchangeAsync(
        RespStream stream,
        object[][] commands,
        CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(bound);
        try
        {
            await stream.WriteAsync(deadline.Token, commands).ConfigureAwait(false);
            return await stream.ReadItemsAsync(commands.Length, depth: 0, deadline.Token).ConfigureAwait(false);
        }
        catch (IOException e) when (stream.Position == 0)
        {
            // With TLS 1.3, a server rejects a missing client certificate only after the handshake.
            var advice = options.Ssl
                ? "if it requires a client certificate, set sslCertificateFile and sslKeyFile"
                : "if it expects TLS, the connection string needs ssl=true";
            var cause = TlsFailure.Explain(e) ?? $"the server closed the connection without an answer: {advice}";
            throw new TlsMismatchException(_address, cause, e);
        }
        catch (Exception e)
        {
            throw Translate(e, bound, cancellationToken);
        }
    }

    private Exception Translate(Exception e, TimeSpan timeout, CancellationToken cancellationToken) => e switch
    {
        OperationCanceledException when cancellationToken.IsCancellationRequested => e,
        OperationCanceledException =>
            new TimeoutException(
                $"{EndPointCollection.ToString(_address)} did not answer within {timeout.TotalMilliseconds:0} ms.",
                e),
        SocketException or ObjectDisposedException or AuthenticationException =>
            new IOException($"{EndPointCollection.ToString(_address)}: {e.Message}", e),
        _ => e,
    };
}
