using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;

namespace AspireRedis.Hosting;

/// <summary>
/// Independent Redis servers for Redlock, without replication or Sentinels. The connection string lists all servers, but a client must
/// connect to each one separately. Add them with <see cref="RedlockBuilderExtensions.AddRedlockNodes"/>.
/// </summary>
public sealed class RedlockNodesResource : RedisTopologyResource
{
    internal RedlockNodesResource(string name, int count, INodeRuntime runtime)
        : base(name, runtime)
    {
        Options = new RedisTopologyOptions
        {
            Replicas = 0,
            Sentinels = 0,
            LockNodes = count,
            OnlyLockNodes = true,
        };
    }

    internal override ReferenceExpression ConnectionStringFor(string? user) => this.BuildConnectionString(Nodes, "", user);

    internal override string TypeName => "Redlock nodes";

    internal override bool NodesReachEachOther => false;
}
