using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>A connection to one server or Sentinel.</summary>
internal sealed class Node : IAsyncDisposable
{
    /// <summary>The client name of this tool's connections.</summary>
    public const string ClientName = "doctor";

    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(3);

    private readonly NodeConnection _connection;
    private readonly ICollection<string> _refused;

    private Node(EndPoint address, NodeConnection connection, bool isLocal, bool isOpen, ICollection<string> refused)
        => (Address, _connection, IsLocal, IsOpen, _refused) = (EndPointCollection.ToString(address), connection, isLocal, isOpen, refused);

    /// <summary>Gets the address that the node announces.</summary>
    public string Address { get; }

    /// <summary>Gets a value indicating whether the node is on this machine.</summary>
    public bool IsLocal { get; }

    /// <summary>Gets a value indicating whether the node accepts clients without a password.</summary>
    public bool IsOpen { get; }

    /// <summary>Gets a value indicating whether the most recent rejection was a permission error (NOPERM).</summary>
    public bool LacksPermission { get; private set; }

    /// <param name="address">The address that the node announces.</param>
    /// <param name="choice">The credentials and the endpoint map.</param>
    /// <param name="refused">Receives the commands that the node rejects.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="IOException">The connection failed.</exception>
    /// <exception cref="TimeoutException">The node did not respond in time.</exception>
    /// <exception cref="RedisServerException">The node rejects the credentials.</exception>
    public static async Task<Node> OpenAsync(
        EndPoint address, ConnectionChoice choice, ICollection<string> refused, CancellationToken cancellationToken)
    {
        var reached = choice.Map?.Of(address) ?? address;
        var anonymous = choice.Options.Clone();
        (anonymous.User, anonymous.Password) = (null, null);
        var stranger = await NodeConnection.OpenAsync(address, reached, anonymous, s_bound, cancellationToken);
        try
        {
            var isOpen = await LetsInAsync(stranger, cancellationToken);
            var connection = stranger;
            if (!string.IsNullOrEmpty(choice.Options.Password))
            {
                try
                {
                    connection = await NodeConnection.OpenAsync(address, reached, choice.Options, s_bound, cancellationToken);
                    await stranger.DisposeAsync();
                }
                catch (RedisServerException) when (isOpen)
                {
                    // A node without a password rejects every password. Many Sentinels have none.
                }
            }
            var node = new Node(address, connection, IsLoopback(reached), isOpen, refused);
            await node.TryAsync(cancellationToken, "CLIENT", "SETNAME", ClientName);
            return node;
        }
        catch
        {
            await stranger.DisposeAsync();
            throw;
        }
    }

    /// <exception cref="RedisServerException">The node rejects the command.</exception>
    public Task<object?> AskAsync(CancellationToken cancellationToken, params object[] command)
        => _connection.ExecuteAsync(cancellationToken, command);

    /// <summary>Runs a command. If the node rejects the command, records this and returns null.</summary>
    public async Task<object?> TryAsync(CancellationToken cancellationToken, params object[] command)
    {
        try
        {
            return await AskAsync(cancellationToken, command);
        }
        catch (RedisServerException e)
        {
            LacksPermission = e.Kind == RedisErrorKind.NoPermission;
            lock (_refused)
            {
                // The error code is enough, because the full message is long.
                _refused.Add($"{Address} rejects {string.Join(' ', command.Take(command[0] is "INFO" or "SCAN" ? 1 : 2))}: {e.Message.Split(' ', 2)[0]}");
            }
            return null;
        }
    }

    public ValueTask DisposeAsync() => _connection.DisposeAsync();

    private static async Task<bool> LetsInAsync(NodeConnection stranger, CancellationToken cancellationToken)
    {
        try
        {
            return await stranger.ExecuteAsync(cancellationToken, "PING") is "PONG";
        }
        catch (RedisServerException e) when (e.Kind is RedisErrorKind.NoAuth or RedisErrorKind.NoPermission)
        {
            return false;
        }
        catch (RedisServerException)
        {
            // Any other error, such as LOADING, means that the node accepts connections without a password.
            return true;
        }
    }

    private static bool IsLoopback(EndPoint endpoint) => endpoint switch
    {
        IPEndPoint ip => IPAddress.IsLoopback(ip.Address),
        DnsEndPoint name => name.Host == "localhost",
        _ => false,
    };
}
