using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Connects to an address without Sentinels, such as a single server or a managed service. If the server turns out to be
/// a node of a cluster, a <see cref="ClusterTopology"/> takes over.
/// </summary>
internal sealed class AddressTopology : OwnConnectionTopology
{
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(20);

    private readonly CancellationTokenSource _stopping = new();
    private readonly Task _watching;
    private volatile DeploymentTopology? _cluster;
    private volatile bool _isReached;

    private AddressTopology(ConfigurationOptions options, AddressFollower address, ConfigurationOptions forCluster, ILoggerFactory loggers)
        : base(options, guard: null, address)
    {
        Any.Starting = Background.Run(() => DetectClusterAsync(forCluster, loggers));
        _watching = Background.Run(() => WatchAsync(address, options));
    }

    public override DeploymentTopology Current => _cluster ?? this;

    public static AddressTopology Open(ConfigurationOptions options, ILoggerFactory loggers)
    {
        var forCluster = options.Clone();

        // The check waits behind the other commands. With a shorter timeout, it would cut off a large transfer.
        var replyTimeout = TimeSpan.FromMilliseconds(options.AsyncTimeout);
        var address = new AddressFollower(options.Tunnel, replyTimeout, loggers.CreateSafeLogger<AddressFollower>(), TimeProvider.System);
        options.Tunnel = address;
        return new AddressTopology(options, address, forCluster, loggers);
    }

    public override async Task WaitUntilConnectedAsync()
    {
        var connection = await Connecting.ConfigureAwait(false);

        // The connection to a cluster is closed as soon as it is recognized.
        if (connection.IsConnected || _isReached)
        {
            await Any.Starting.ConfigureAwait(false);
        }
    }

    public override async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _watching.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (_cluster is not null)
        {
            await _cluster.DisposeAsync().ConfigureAwait(false);
        }

        await base.DisposeAsync().ConfigureAwait(false);
    }

    /// <summary>Waits until a server answers. If it is part of a cluster, replaces the connection with one for each shard.</summary>
    private async Task DetectClusterAsync(ConfigurationOptions options, ILoggerFactory loggers)
    {
        var connection = await Connecting.ConfigureAwait(false);
        while (!connection.IsConnected)
        {
            Any.Diagnosis.Refresh(connection);
            await Task.Delay(s_pollInterval, Any.Clock, _stopping.Token).ConfigureAwait(false);
        }

        _isReached = true;
        if (!LeadsToCluster(connection))
        {
            return;
        }

        await connection.CloseAsync(allowCommandsToComplete: false).ConfigureAwait(false);
        await NodeTls.UseSeedNameIfNeededAsync(options, _stopping.Token).ConfigureAwait(false);
        try
        {
            _cluster = new ClusterTopology(options, loggers, Any.Admission);
            await _cluster.WaitUntilConnectedAsync().WaitAsync(_stopping.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        catch (ArgumentException e)
        {
            Refusal = e;
        }
    }

    /// <summary>Watches the address for failovers, unless it leads to a cluster.</summary>
    private async Task WatchAsync(AddressFollower address, ConfigurationOptions options)
    {
        await Any.Starting.ConfigureAwait(false);
        if (_cluster is null && Refusal is null)
        {
            var connection = await Connecting.ConfigureAwait(false);
            await Task.WhenAll(address.WatchAsync(connection, _stopping.Token), address.WatchAddressAsync(options, _stopping.Token))
                .ConfigureAwait(false);
        }
    }
}
