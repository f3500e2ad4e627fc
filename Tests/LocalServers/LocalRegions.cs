using System.Security.Cryptography;
using AspireRedis.Hosting;
using AspireRedis.Topology;

namespace AspireRedis.LocalServers;

/// <summary>
/// Runs an active and a standby region, the network link between them, and three witnesses outside both regions, all as local processes.
/// They exit when the current process does. Unix only. Safe for concurrent use.
/// </summary>
public sealed class LocalRegions : IAsyncDisposable
{
    private readonly List<LocalRedis> _started = [];

    private LocalRegions(string active, string standby)
    {
        ActiveName = active;
        StandbyName = standby;
        Link = new RegionLink();
    }

    /// <summary>Gets the name of the initially active region.</summary>
    public string ActiveName { get; }

    /// <summary>Gets the name of the initial standby region.</summary>
    public string StandbyName { get; }

    /// <summary>Gets the initially active region. It accepts writes only after its agent has acquired the active region's lease.</summary>
    public LocalRedis Active => _started[0];

    /// <summary>Gets the initial standby region.</summary>
    public LocalRedis Standby => _started[1];

    /// <summary>Gets the three witnesses, which store the active region's lease.</summary>
    public LocalRedis Witnesses => _started[2];

    /// <summary>Gets the network link between the regions.</summary>
    internal RegionLink Link { get; }

    /// <summary>Gets a region by name.</summary>
    public LocalRedis this[string region] => region == ActiveName ? Active : region == StandbyName ? Standby
        : throw new ArgumentException($"Unknown region: '{region}'.", nameof(region));

    /// <summary>Starts both regions and the witnesses, and waits until they are healthy.</summary>
    /// <param name="directory">The directory that will contain a directory for each region and one for the witnesses.</param>
    /// <param name="options">
    /// The options for both regions, except for names and users. If null, each region has one replica and three Sentinels.
    /// </param>
    /// <param name="latency">The latency of the link in each direction. Default zero.</param>
    /// <param name="active">The name of the initially active region, which is also its Sentinel service name.</param>
    /// <param name="standby">The name of the initial standby region, which is also its Sentinel service name.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Cancellation stops all started processes.</param>
    /// <exception cref="TimeoutException">The regions did not become healthy in time. The message says what is missing.</exception>
    public static async Task<LocalRegions> StartAsync(
        string directory, RedisTopologyOptions? options = null, TimeSpan latency = default, string active = "us", string standby = "eu",
        CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(directory);
        var regions = new LocalRegions(active, standby);
        try
        {
            var common = options ?? new RedisTopologyOptions { Replicas = 1 };
            var first = RedisTopology.Create(common with { ServiceName = active, Users = CreateUsers(), Password = null });
            // A region can reach a node in the other region only if the node was added to the link.
            var head = regions.Link.Add(first.Primary.Address);
            var second = RedisTopology.Create(common with
            {
                ServiceName = standby, Users = CreateUsers(), Password = null, Standby = new(head, first.Options.Users!),
            });
            var witnesses = RedisTopology.Create(new()
            {
                OnlyLockNodes = true, Replicas = 0, Sentinels = 0, LockNodes = 3,
                Password = Convert.ToHexStringLower(RandomNumberGenerator.GetBytes(16)),
            });
            foreach (var node in first.Nodes.Concat(second.Nodes))
            {
                regions.Link.Add(node.Address);
            }
            regions.Link.Latency = latency;
            // Starts the active region first, because the standby replicates from it.
            foreach (var (topology, name) in new[] { (first, active), (second, standby), (witnesses, "witnesses") })
            {
                regions._started.Add(await LocalRedis.StartAsync(topology, Path.Combine(directory, name), cancellationToken));
            }
            return regions;
        }
        catch
        {
            await regions.DisposeAsync();
            throw;
        }
    }

    /// <summary>
    /// Returns the configuration section <c>Regions</c> as environment variables. For a service, the section contains only its own region.
    /// For an agent or an operator's tool, it contains both regions and the witnesses.
    /// </summary>
    /// <param name="region">The region that the process runs in.</param>
    /// <param name="control">Whether the process is an agent or an operator's tool.</param>
    /// <param name="user">
    /// One of <see cref="RedisNodeOptions.ServiceUsers"/>, or null for the service user that all services share.
    /// </param>
    public Dictionary<string, string?> SettingsOf(string region, bool control, string? user = null)
        => ConfigurationOf(region, control, user).ToDictionary(s => s.Key.Replace(":", "__", StringComparison.Ordinal), s => s.Value);

    /// <summary>Returns the same settings as <see cref="SettingsOf"/>, but with configuration keys as in a settings file.</summary>
    /// <inheritdoc cref="SettingsOf"/>
    public Dictionary<string, string?> ConfigurationOf(string region, bool control, string? user = null)
        => RegionSettings.Of(region, [(ActiveName, Active.Topology, null), (StandbyName, Standby.Topology, null)],
            Witnesses.Topology.LockNodesConnectionString, address => Link.Add(address), control, user)
            .ToDictionary(s => s.Name, s => (string?)s.Value, StringComparer.Ordinal);

    /// <summary>
    /// Rebuilds a lost region as a standby of the other region. Deletes the lost region's data, but keeps its addresses and users.
    /// </summary>
    /// <param name="region">The region to rebuild. Its processes may be stopped.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="TimeoutException">The region did not become healthy in time. The message says what is missing.</exception>
    public async Task RebuildAsync(string region, CancellationToken cancellationToken = default)
    {
        var index = region == ActiveName ? 0 : 1;
        var (lost, other) = (this[region], this[region == ActiveName ? StandbyName : ActiveName]);
        foreach (var process in lost.Processes.Values)
        {
            process.Kill();
        }
        await lost.DisposeAsync();
        System.IO.Directory.Delete(lost.Directory, recursive: true);
        var primary = await other.CurrentPrimaryAsync(cancellationToken);
        var topology = new RedisTopology(
            lost.Topology.Options with { Standby = new(Link.Add(primary.Address), other.Topology.Options.Users!) },
            (name, _) => lost.Topology.Nodes.First(n => n.Name == name).Address);
        _started[index] = await LocalRedis.StartAsync(topology, lost.Directory, cancellationToken: cancellationToken);
    }

    /// <summary>Stops all processes.</summary>
    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_started.Select(s => s.DisposeAsync().AsTask()));
        await Link.DisposeAsync();
    }

    private static DeploymentUsers CreateUsers() => new(RandomNumberGenerator.GetHexString(32));
}
