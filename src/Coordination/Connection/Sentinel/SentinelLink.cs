using System.Net;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// A connection to one Sentinel. It receives the Sentinel's messages, queries the state of the deployment, and reconnects automatically.
/// </summary>
internal sealed class SentinelLink : IAsyncDisposable
{
    private readonly string _service;
    private readonly ConnectionMultiplexer _connection;
    private readonly IServer _server;

    private SentinelLink(EndPoint node, string service, ConnectionMultiplexer connection)
    {
        Node = node;
        _service = service;
        _connection = connection;
        _server = connection.GetServer(connection.GetEndPoints()[0]);
    }

    public EndPoint Node { get; }

    /// <summary>Gets the Sentinel's last report; null if the last request failed.</summary>
    public SentinelView? View { get; private set; }

    /// <summary>Gets the error reply to the last request, for example because a permission is missing; null if there was none.</summary>
    public RedisServerException? Refusal { get; private set; }

    /// <summary>
    /// Returns options for a connection to one node, with the credentials and TLS settings from <paramref name="options"/>.
    /// </summary>
    public static ConfigurationOptions OptionsFor(ConfigurationOptions options, EndPoint node, string purpose, Tunnel? tunnel)
    {
        var own = options.Clone();
        own.ServiceName = null;
        own.EndPoints.Clear();
        own.EndPoints.Add(node);
        own.Tunnel = tunnel;
        own.TieBreaker = "";
        own.ConfigurationChannel = "";
        // The prefix is meant for the application's channels. With it, the client would not receive Sentinel messages.
        own.ChannelPrefix = default;
        own.Protocol = RedisProtocol.Resp2;
        own.AllowAdmin = true;
        FastReconnectPolicy.Use(own, route: null);
        own.ClientName = $"{options.ClientName ?? options.Defaults.ClientName}:{purpose}".Replace(' ', '-');
        return own;
    }

    /// <summary>Connects to a Sentinel. If the Sentinel is unavailable, the client retries until the link is disposed.</summary>
    public static async Task<SentinelLink> OpenAsync(
        ConfigurationOptions options, EndPoint node, string service, Tunnel? tunnel, Action<SentinelLink, string, string> onMessage)
    {
        var own = OptionsFor(options, node, "sentinels", tunnel);
        CurrentCredentials.UseForSentinel(own);
        own.CommandMap = CommandMap.Sentinel;
        own.AbortOnConnectFail = false;
        own.ConnectTimeout = 1000;
        own.AsyncTimeout = 1000;
        own.BacklogPolicy = BacklogPolicy.FailFast;
        var connection = await ConnectionAttempt.ConnectAsync(own).ConfigureAwait(false);
        var link = new SentinelLink(node, service, connection);
        // The client renews this subscription each time it reconnects.
        await connection.GetSubscriber().SubscribeAsync(RedisChannel.Pattern("*"),
            (channel, message) => onMessage(link, channel.ToString(), (string?)message ?? ""), CommandFlags.FireAndForget)
                .ConfigureAwait(false);
        return link;
    }

    /// <summary>Requests a new report. Returns null if the Sentinel does not answer or monitors no primary.</summary>
    public async Task<SentinelView?> RefreshAsync()
    {
        try
        {
            // Request the ID each time, because another Sentinel may now use this address.
            var id = _server.ExecuteAsync("SENTINEL", "MYID");
            // Request the address last. If the primary changes in the meantime, the report contains the new address with the old epoch.
            // The follower then ignores the report until the next poll. In the reverse order, the report would contain the old address
            // with the new epoch, and the follower would accept it.
            var state = _server.SentinelMasterAsync(_service);
            var replicas = _server.SentinelReplicasAsync(_service);
            var others = _server.SentinelSentinelsAsync(_service);
            var address = _server.SentinelGetMasterAddressByNameAsync(_service);
            Refusal = null;
            return View = SentinelView.Of(
                (string)(await id.ConfigureAwait(false))!, await address.ConfigureAwait(false), await state.ConfigureAwait(false),
                await replicas.ConfigureAwait(false), await others.ConfigureAwait(false));
        }
        catch (Exception e) when (e is ObjectDisposedException || e.IsRedisError())
        {
            Refusal = e as RedisServerException;
            return View = null;
        }
    }

    /// <summary>
    /// Returns true if the Sentinel can start a failover: it can reach a quorum (<c>SENTINEL CKQUORUM</c>) and is not in TILT mode.
    /// Returns null if the Sentinel does not answer.
    /// </summary>
    /// <remarks>
    /// A Sentinel enters TILT mode for 30 s if it was paused for 2 s or its clock jumped. In this mode, it does not start failovers.
    /// </remarks>
    public async Task<bool?> CanFailOverAsync()
    {
        try
        {
            var info = _server.ExecuteAsync("INFO", "sentinel");
            return ((string?)await _server.ExecuteAsync("SENTINEL", "CKQUORUM", _service).ConfigureAwait(false))?.StartsWith("OK",
                StringComparison.Ordinal) == true
                && ((string?)await info.ConfigureAwait(false))?.Contains("sentinel_tilt:0", StringComparison.Ordinal) == true;
        }
        catch (RedisServerException)
        {
            return false;
        }
        catch (Exception e) when (e is ObjectDisposedException || e.IsRedisError())
        {
            return null;
        }
    }

    /// <summary>Makes the Sentinel promote a replica without a vote.</summary>
    /// <exception cref="RedisServerException">A failover is already in progress, or no replica is suitable.</exception>
    public Task FailOverAsync() => _server.SentinelFailoverAsync(_service);

    public async ValueTask DisposeAsync() => await _connection.CloseAsync(allowCommandsToComplete: false).ConfigureAwait(false);
}
