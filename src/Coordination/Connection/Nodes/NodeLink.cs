using System.Net;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// A client for a single server or Sentinel. It connects with the first command, and reconnects with the first command after a failure.
/// Safe for concurrent use.
/// </summary>
/// <param name="node">The node's own address.</param>
/// <param name="reachedAt">The address to connect to; null to let the tunnel in the options choose it.</param>
/// <param name="options">The credentials and TLS settings.</param>
/// <param name="bound">The timeout for connecting and for each command.</param>
internal sealed class NodeLink(EndPoint node, EndPoint? reachedAt, ConfigurationOptions options, TimeSpan bound) : IAsyncDisposable
{
    private readonly SemaphoreSlim _turn = new(1);
    private NodeConnection? _connection;

    /// <summary>Gets the node's own address.</summary>
    public EndPoint Node => node;

    public EndPoint ReachedAt => reachedAt ?? node;

    public string Name { get; } = EndPointCollection.ToString(node);

    public async Task<object?> ExecuteAsync(CancellationToken cancellationToken, params object[] command)
        => (await PipelineAsync(cancellationToken, command).ConfigureAwait(false))[0];

    /// <summary>
    /// Sends commands and returns their replies. Never sends a command twice: if the connection was lost, this call fails, and the next
    /// call reconnects.
    /// </summary>
    /// <exception cref="RedisServerException">The node replied to a command with an error.</exception>
    /// <exception cref="IOException">The node cannot be reached.</exception>
    /// <exception cref="TimeoutException">The node did not reply in time.</exception>
    public async Task<IReadOnlyList<object?>> PipelineAsync(CancellationToken cancellationToken, params object[][] commands)
    {
        await _turn.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            _connection ??= await OpenAsync(cancellationToken).ConfigureAwait(false);
            return await _connection.PipelineAsync(cancellationToken, commands).ConfigureAwait(false);
        }
        catch (Exception e) when (e is not RedisServerException)
        {
            if (_connection is { } lost)
            {
                _connection = null;
                await lost.DisposeAsync().ConfigureAwait(false);
            }
            throw;
        }
        finally
        {
            _turn.Release();
        }
    }

    /// <summary>Opens a separate connection, which the caller must dispose.</summary>
    public Task<NodeConnection> OpenAsync(CancellationToken cancellationToken)
        => NodeConnection.OpenAsync(node, reachedAt, options, bound, cancellationToken);

    public async ValueTask DisposeAsync()
    {
        if (_connection is { } connection)
        {
            _connection = null;
            await connection.DisposeAsync().ConfigureAwait(false);
        }
    }

    /// <summary>Sends commands and returns their replies. Returns null if the node is unavailable or replies with an error.</summary>
    public async Task<IReadOnlyList<object?>?> TryAsync(CancellationToken cancellationToken, params object[][] commands)
    {
        try
        {
            return await PipelineAsync(cancellationToken, commands).ConfigureAwait(false);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested && (e is IOException or TimeoutException || e.IsRedisError()))
        {
            return null;
        }
    }
}
