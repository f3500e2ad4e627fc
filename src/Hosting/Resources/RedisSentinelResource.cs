using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;

namespace AspireRedis.Hosting;

/// <summary>
/// A Redis deployment with a primary, replicas and Sentinels. The connection string lists the Sentinels and contains a <c>serviceName</c>,
/// which StackExchange.Redis supports. Add the deployment with <see cref="RedisSentinelBuilderExtensions.AddRedisSentinel"/>.
/// </summary>
public sealed class RedisSentinelResource : RedisTopologyResource
{
    internal RedisSentinelResource(string name, INodeRuntime runtime)
        : base(name, runtime)
    {
    }

    internal override ReferenceExpression ConnectionStringFor(string? user) => Options.Sentinels > 0
        ? this.BuildConnectionString(Nodes.Where(n => n.FirstRole == RedisRole.Sentinel), $",serviceName={Options.ServiceName}", user)
        : this.BuildConnectionString(Nodes, "", user);

    /// <summary>Gets the regions if this deployment is one of them; otherwise, null.</summary>
    public RedisRegionsResource? Regions { get; internal set; }

    /// <summary>Gets or sets the secret from which the passwords of the region's users are derived; null without regions.</summary>
    internal ParameterResource? Secret { get; set; }

    internal override ParameterResource? UserSecret => Secret ?? PasswordParameter;

    internal override string? DefaultUser => Secret is null ? null : DeploymentUsers.Application;

    private protected override async Task<RedisTopologyOptions> StartOptionsAsync(CancellationToken cancellationToken)
    {
        var options = await base.StartOptionsAsync(cancellationToken);
        if (Regions is null)
        {
            return options;
        }

        var secret = await Secret!.GetValueAsync(cancellationToken);
        options = options with { Users = DeploymentUsers.OfRegion(secret!) };
        if (Regions.Standby != this)
        {
            return options;
        }

        await Regions.Active.WaitForLayoutAsync(cancellationToken);
        var active = Regions.Active.Topology;
        var primary = Regions.LinkTo(active.Primary.Address);
        return options with { Standby = new RedisStandby(primary, active.Options.Users!) };
    }

    internal override string TypeName => Options.Sentinels > 0 ? "Redis Sentinel deployment" : "Redis";

    internal override bool NodesReachEachOther => true;
}
