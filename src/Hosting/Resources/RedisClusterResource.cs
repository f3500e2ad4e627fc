using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting;

/// <summary>
/// A Redis Cluster. The connection string lists all nodes and contains <c>topology=cluster</c>, which only the AspireRedis libraries
/// support. Add the cluster with <see cref="RedisClusterBuilderExtensions.AddRedisCluster"/>.
/// </summary>
public sealed class RedisClusterResource : RedisDeploymentResource
{
    // This time is long enough for all nodes to start one after another.
    private static readonly TimeSpan s_formTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_retryInterval = TimeSpan.FromMilliseconds(200);

    private RedisClusterControl? _control;

    internal RedisClusterResource(string name, INodeRuntime runtime)
        : base(name, runtime)
    {
    }

    /// <summary>Gets the options of the nodes.</summary>
    public RedisClusterOptions Options { get; internal set; } = new();

    internal override ReferenceExpression ConnectionStringFor(string? user)
        => this.BuildConnectionString(Nodes, ",topology=cluster", user);

    internal override string TypeName => "Redis Cluster";

    internal override IEnumerable<(string Name, RedisRole Role)> NodeNames => Options.ListNodes();

    internal override bool NodesReachEachOther => true;

    /// <inheritdoc cref="RedisDeploymentResource.Layout"/>
    internal RedisClusterTopology Topology => (RedisClusterTopology)Layout;

    /// <summary>Gets the object that manages the cluster from this machine.</summary>
    internal override RedisClusterControl Probe
        => LazyInitializer.EnsureInitialized(ref _control, () => new(Topology, ReachedAt));

    /// <summary>Gets the number of shards.</summary>
    internal int Shards => Options.Primaries;

    internal override async Task<NodeLayout> LayOutAsync(
        Func<string, RedisRole, RedisAddress> place,
        Func<string, int> busPort,
        CancellationToken cancellationToken)
    {
        var options = await CompleteAsync(Options, cancellationToken);
        return new RedisClusterTopology(options, place, busPort);
    }

    /// <summary>Forms the cluster, because its nodes do not discover each other automatically.</summary>
    internal override async Task JoinNodesAsync(ILogger logger, CancellationToken stopping)
    {
        var lastProblem = "";
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                await Probe.FormAsync(s_formTimeout, stopping);
                logger.LogInformation(
                    "The cluster is ready. It has {Primaries} primaries with {Replicas} replicas each.",
                    Options.Primaries,
                    Options.ReplicasPerPrimary);
                return;
            }
            catch (IOException)
            {
                // A node is still starting.
            }
            catch (OperationCanceledException) when (stopping.IsCancellationRequested)
            {
                return;
            }
            catch (Exception e)
            {
                if (e.Message != lastProblem)
                {
                    logger.LogWarning("The cluster is not ready yet. Retrying: {Reason}", e.Message);
                }

                lastProblem = e.Message;
            }

            await Task.Delay(s_retryInterval, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }
}
