using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Topology;

/// <summary>Reads the state of a deployment's nodes, and judges their health. Safe for concurrent use.</summary>
/// <param name="layout">The nodes to query.</param>
/// <param name="reachedAt">Returns the address at which this process reaches a node; null to use the node's own address.</param>
internal abstract class DeploymentProbe(NodeLayout layout, Func<RedisNode, RedisAddress>? reachedAt)
{
    /// <summary>Connects to a node, runs one command, and disconnects.</summary>
    /// <inheritdoc cref="NodeLink.PipelineAsync" path="/exception"/>
    public Task<object?> ExecuteAsync(RedisNode node, CancellationToken token, params object[] command)
        => AddressOf(node).ExecuteAsync(layout.Login, layout.Tls, token, command);

    /// <summary>Reads the state of several nodes at the same time, because a frozen node fails only after the timeout.</summary>
    /// <param name="token">The token to monitor for cancellation requests.</param>
    /// <param name="nodes">The nodes; null for all.</param>
    /// <returns>A report for each node; null for a node that does not respond.</returns>
    public async Task<IReadOnlyDictionary<RedisNode, RedisNodeReport?>> ReportAsync(
        CancellationToken token, IEnumerable<RedisNode>? nodes = null)
        => (await Task.WhenAll((nodes ?? layout.Nodes).Select(n => TryReadAsync(n, token)))).ToDictionary(r => r.Node, r => r.Report);

    /// <summary>Checks the whole deployment. Returns the first problem; null if the deployment is complete and healthy.</summary>
    public async Task<string?> MissingAsync(CancellationToken token)
    {
        var results = await Task.WhenAll(layout.Nodes.Select(n => TryReadAsync(n, token)));
        return FirstOf(results.Select(r => r.Failure)) ?? Missing(results.ToDictionary(r => r.Node, r => r.Report!));
    }

    /// <summary>Checks one node, which must respond. A replica must also be in sync. Returns the problem; null if there is none.</summary>
    public async Task<string?> MissingAsync(RedisNode node, CancellationToken token)
    {
        var (_, report, failure) = await TryReadAsync(node, token);
        return failure ?? Unlinked(node, report!);
    }

    protected static string? FirstOf(IEnumerable<string?> problems) => problems.FirstOrDefault(problem => problem is not null);

    protected static string? Unlinked(RedisNode node, RedisNodeReport report)
        => report.Server is { IsLinked: false } ? $"{node.Name} is not in sync with its primary {report.Primary}" : null;

    /// <summary>Returns the first problem of a deployment whose nodes all respond; null if there is none.</summary>
    protected abstract string? Missing(IReadOnlyDictionary<RedisNode, RedisNodeReport> reports);

    /// <summary>Reads the state of one node.</summary>
    protected abstract Task<RedisNodeReport> ReadAsync(RedisNode node, NodeLink link, CancellationToken token);

    protected NodeLink LinkTo(RedisNode node, TimeSpan? timeout = null) => AddressOf(node).Link(layout.Login, layout.Tls, timeout);

    private RedisAddress AddressOf(RedisNode node) => reachedAt?.Invoke(node) ?? node.Address;

    private async Task<(RedisNode Node, RedisNodeReport? Report, string? Failure)> TryReadAsync(RedisNode node, CancellationToken token)
    {
        await using var link = LinkTo(node);
        try
        {
            return (node, await ReadAsync(node, link, token), null);
        }
        catch (Exception e) when (!token.IsCancellationRequested && e.IsRedisError())
        {
            return (node, null, $"{node.Name} does not respond: {e.Message}");
        }
    }
}
