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
    public Task<object?> ExecuteAsync(RedisNode node, CancellationToken cancellationToken, params object[] command)
        => AddressOf(node).ExecuteAsync(layout.Login, layout.Tls, cancellationToken, command);

    /// <summary>Reads the state of several nodes at the same time, because a frozen node fails only after the timeout.</summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <param name="nodes">The nodes; null for all.</param>
    /// <returns>A report for each node; null for a node that does not respond.</returns>
    public async Task<NodeReports> ReportAsync(CancellationToken cancellationToken, IEnumerable<RedisNode>? nodes = null)
    {
        nodes ??= layout.Nodes;
        var results = await Task.WhenAll(nodes.Select(node => TryReadAsync(node, cancellationToken)));

        var reports = new NodeReports();
        foreach (var result in results)
        {
            reports[result.Node] = result.Report;
            reports.FirstFailure ??= result.Failure;
        }

        return reports;
    }

    /// <summary>Checks the whole deployment. Returns the first problem; null if the deployment is complete and healthy.</summary>
    public async Task<string?> FindProblemAsync(CancellationToken cancellationToken)
        => FindFirstProblem(await ReportAsync(cancellationToken));

    /// <summary>Returns the first problem in the reports of all nodes; null if the deployment is complete and healthy.</summary>
    public string? FindFirstProblem(NodeReports reports) => reports.FirstFailure ?? FindProblem(reports);

    /// <summary>Checks one node, which must respond. A replica must also be in sync. Returns the problem; null if there is none.</summary>
    public async Task<string?> FindProblemAsync(RedisNode node, CancellationToken cancellationToken)
    {
        var reports = await ReportAsync(cancellationToken, [node]);
        return reports.FirstFailure ?? FindLinkProblem(node, reports[node]!);
    }

    protected static string? FindLinkProblem(RedisNode node, RedisNodeReport report)
    {
        if (report.Server is { IsLinked: false })
        {
            return $"{node.Name} is not in sync with its primary {report.Primary}";
        }

        return null;
    }

    /// <summary>Returns the first problem of a deployment whose nodes all respond; null if there is none.</summary>
    protected abstract string? FindProblem(NodeReports reports);

    /// <summary>Reads the state of one node.</summary>
    protected abstract Task<RedisNodeReport> ReadAsync(RedisNode node, NodeLink link, CancellationToken cancellationToken);

    protected static async Task<ServerReading> ReadServerAsync(NodeLink link, CancellationToken cancellationToken)
    {
        var info = await link.ExecuteAsync(cancellationToken, "INFO");
        return new ServerReading(link.Node, NodeFields.OfInfo((string)info!), before: null, DateTimeOffset.UtcNow);
    }

    public NodeLink LinkTo(RedisNode node, TimeSpan? timeout = null)
        => AddressOf(node).Link(layout.Login, layout.Tls, timeout);

    private RedisAddress AddressOf(RedisNode node) => reachedAt?.Invoke(node) ?? node.Address;

    private async Task<ReadResult> TryReadAsync(RedisNode node, CancellationToken cancellationToken)
    {
        await using var link = LinkTo(node);
        try
        {
            var report = await ReadAsync(node, link, cancellationToken);
            return new ReadResult(node, report, null);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested && e.IsRedisError())
        {
            return new ReadResult(node, null, $"{node.Name} does not respond: {e.Message}");
        }
    }

    private sealed record ReadResult(RedisNode Node, RedisNodeReport? Report, string? Failure);
}
