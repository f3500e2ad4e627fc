using AspireRedis.Coordination;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Regions;

/// <summary>The services that the roles of an agent use while it holds the lease to manage its region.</summary>
internal sealed record AgentContext(
    ILease Lease,
    RegionOptions Options,
    RegionOperator Operator,
    RegionAgentProgress Progress,
    TimeProvider Clock,
    ILogger Logger)
{
    /// <summary>Gets the time at which the agent began to manage the region.</summary>
    public long StartedAt { get; } = Clock.GetTimestamp();

    public RegionWitnesses Witnesses => Operator.Witnesses;

    public RegionServers Own => Operator.Servers(Options.Name);

    public RegionServers Other => Operator.Other(Options.Name);
}
