using Aspire.Hosting;
using System.Net.Sockets;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Regions;
using AspireRedis.Topology;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.Hosting;

/// <summary>
/// Two regions: the active deployment, the standby that replicates from it, and the witnesses that decide which region accepts writes. Add
/// the resource with <see cref="RedisRegionsBuilderExtensions.WithStandbyRegion"/>.
/// </summary>
public sealed class RedisRegionsResource : Resource, IResourceWithWaitSupport
{
    internal RedisRegionsResource(
        RedisSentinelResource active,
        string activeRegion,
        RedisSentinelResource standby,
        string standbyRegion,
        RedlockNodesResource witnesses)
        : base($"{active.Name}-regions")
    {
        Active = active;
        ActiveRegion = activeRegion;
        Standby = standby;
        StandbyRegion = standbyRegion;
        Witnesses = witnesses;
    }

    /// <summary>Gets the deployment that is initially active.</summary>
    public RedisSentinelResource Active { get; }

    /// <summary>Gets the name of the region that is initially active.</summary>
    public string ActiveRegion { get; }

    /// <summary>Gets the deployment that is initially the standby.</summary>
    public RedisSentinelResource Standby { get; }

    /// <summary>Gets the name of the region that is initially the standby.</summary>
    public string StandbyRegion { get; }

    /// <summary>Gets the lock nodes that decide which region accepts writes.</summary>
    public RedlockNodesResource Witnesses { get; }

    /// <summary>Gets the simulated network link between the regions.</summary>
    internal RegionLink Link { get; } = new();

    /// <summary>Returns the name of a deployment's region.</summary>
    internal string RegionOf(RedisSentinelResource deployment) => deployment == Active ? ActiveRegion : StandbyRegion;

    internal RedisSentinelResource Other(RedisSentinelResource deployment) => deployment == Active ? Standby : Active;

    /// <summary>Returns the address at which the other region reaches a node. The address also works on this machine.</summary>
    /// <exception cref="InvalidOperationException">The other region's containers cannot connect to this machine.</exception>
    internal RedisAddress LinkTo(RedisAddress node)
    {
        var deployment = Active.Topology.NodeAt(node.EndPoint) is null ? Standby : Active;
        var host = Other(deployment).Runtime.ThisMachine;
        try
        {
            return Link.Add(node, host, deployment.ReachedAt(deployment.Topology.NodeAt(node.EndPoint)!));
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressNotAvailable)
        {
            throw new InvalidOperationException(
                $"The containers cannot connect to this machine, "
                + $"because their gateway {host} is not one of its addresses. "
                + "Use Docker on Linux, or set Redis:Mode to executable.",
                e);
        }
    }

    /// <summary>Waits until all nodes have addresses.</summary>
    internal Task WaitForLayoutAsync(CancellationToken cancellationToken)
        => Task.WhenAll(
            Active.WaitForLayoutAsync(cancellationToken),
            Standby.WaitForLayoutAsync(cancellationToken),
            Witnesses.WaitForLayoutAsync(cancellationToken));

    /// <summary>Returns the configuration settings for a process in a region.</summary>
    /// <param name="region">The region of the process.</param>
    /// <param name="control">Whether the process administers both regions.</param>
    /// <param name="user">The service's Redis user; null for the user that all services can share.</param>
    internal Dictionary<string, string> SettingsFor(string region, bool control, string? user)
    {
        var settings = RegionSettings.Of(
            region,
            [
                (ActiveRegion, Active.Topology, Active.EndpointMap),
                (StandbyRegion, Standby.Topology, Standby.EndpointMap),
            ],
            Witnesses.Topology.LockNodesConnectionString,
            LinkTo,
            control,
            user);
        return settings.ToDictionary();
    }

    /// <summary>Returns the options that the AppHost uses to administer the regions.</summary>
    /// <param name="from">The region from which the operation connects.</param>
    /// <param name="linked">
    /// Whether connections to the other region use the simulated link. If false, both regions can be reached even while the link is cut.
    /// </param>
    internal RegionOptions OptionsFor(string from, bool linked)
    {
        var settings = SettingsFor(from, control: true, user: null);
        var options = new RegionOptions();
        options.Bind(new ConfigurationBuilder().AddInMemoryCollection(settings!).Build());
        if (!linked)
        {
            foreach (var region in options.Regions)
            {
                region.Links.Clear();
            }
        }

        return options;
    }
}
