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

    internal override IEnumerable<(string Name, RedisRole Role)> NodeNames => RedisNodeNames.Of(Options);

    internal override RedisTopologyProbe Probe => new(Topology, ReachedAt);

    /// <summary>Returns the options with a different persistence setting.</summary>
    internal abstract RedisTopologyOptions With(RedisPersistence persistence);

    internal override async Task<NodeLayout> LayOutAsync(
        Func<string, RedisRole, RedisAddress> place,
        Func<string, int> busPort,
        string? bind,
        CancellationToken cancellationToken)
    {
        var options = await StartOptionsAsync(cancellationToken);
        return RedisTopology.Create(options with { Bind = bind }, place);
    }

    /// <summary>Returns the options, including the values that are known only after the application has started.</summary>
    private protected virtual async Task<RedisTopologyOptions> StartOptionsAsync(CancellationToken cancellationToken)
        => Options with
        {
            Password = await GetPasswordAsync(cancellationToken),
            ServiceUsers = Users,
            Tls = Tls,
        };
}
