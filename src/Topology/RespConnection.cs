using System.Globalization;
using System.Security.Authentication;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Topology;

/// <summary>
/// A connection to one node, for administrative commands. Throws a <see cref="RespErrorException"/> if Redis replies with an error, and an
/// <see cref="IOException"/> for any other failure. Not safe for concurrent use.
/// </summary>
internal sealed class RespConnection : IAsyncDisposable
{
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(5);

    private readonly NodeConnection _connection;

    private RespConnection(NodeConnection connection) => _connection = connection;

    /// <summary>Connects to a node and logs in.</summary>
    /// <param name="address">The address of the node.</param>
    /// <param name="login">The credentials; null for none.</param>
    /// <param name="tls">The TLS settings; null for plain text.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <param name="timeout">The timeout for connecting and for each command; null means 5 seconds.</param>
    public static async Task<RespConnection> ConnectAsync(
        RedisAddress address, RedisLogin? login, RedisTls? tls, CancellationToken cancellationToken, TimeSpan? timeout = null)
    {
        var options = new ConfigurationOptions { User = login?.User, Password = login?.Password };
        if (tls is not null)
        {
            options.Ssl = true;
            options.SslClientAuthenticationOptions = _ => tls.Client.OptionsFor(tls.HostName ?? address.Host);
        }
        var node = NodeAddress.Parse(address.Host, address.Port.ToString(CultureInfo.InvariantCulture))!;
        return new(await TranslatedAsync(NodeConnection.OpenAsync(node, node, options, timeout ?? s_timeout, cancellationToken)));
    }

    /// <summary>Connects, runs one command, and disconnects.</summary>
    public static async Task<object?> OnceAsync(RedisAddress address, RedisLogin? login, RedisTls? tls, CancellationToken cancellationToken,
        params string[] command)
    {
        await using var connection = await ConnectAsync(address, login, tls, cancellationToken);
        return await connection.ExecuteAsync(cancellationToken, command);
    }

    /// <summary>Runs one command. The reply is a string, a long, an array of replies, or null.</summary>
    public Task<object?> ExecuteAsync(CancellationToken cancellationToken, params string[] command)
        => TranslatedAsync(_connection.ExecuteAsync(cancellationToken, [.. command]));

    public ValueTask DisposeAsync() => _connection.DisposeAsync();

    private static async Task<T> TranslatedAsync<T>(Task<T> task)
    {
        try
        {
            return await task;
        }
        catch (RedisServerException e)
        {
            throw new RespErrorException(e.Message);
        }
        catch (Exception e) when (e is TimeoutException or AuthenticationException)
        {
            throw new IOException(e.Message, e);
        }
    }
}

/// <summary>The exception that is thrown when a node replies with an error.</summary>
internal sealed class RespErrorException(string message) : IOException(message);
