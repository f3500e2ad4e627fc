using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;

namespace AspireRedis.Hosting;

/// <summary>A Redis deployment that is configured with <see cref="RedisTopologyOptions"/>.</summary>
public abstract class RedisTopologyResource : RedisDeploymentResource
{
    private protected RedisTopologyResource(string name, INodeRuntime runtime)
        : base(name, runtime)
    {
    }

    /// <summary>Gets the options of the nodes.</summary>
    public RedisTopologyOptions Options { get; internal set; } = new();

    /// <inheritdoc cref="RedisDeploymentResource.Layout"/>
    internal RedisTopology Topology => (RedisTopology)Layout;

    internal override IEnumerable<(string Name, RedisRole Role)> NodeNames => Options.ListNodes();

    internal override RedisTopologyProbe Probe => new(Topology, ReachedAt);

    internal override async Task<NodeLayout> LayOutAsync(
        Func<string, RedisRole, RedisAddress> place,
        Func<string, int> busPort,
        CancellationToken cancellationToken)
    {
        var options = await StartOptionsAsync(cancellationToken);
        return new RedisTopology(options, place);
    }

    /// <summary>Returns the options, including the values that are known only after the application has started.</summary>
    private protected virtual Task<RedisTopologyOptions> StartOptionsAsync(CancellationToken cancellationToken)
        => CompleteAsync(Options, cancellationToken);
}
