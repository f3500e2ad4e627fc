using System.Globalization;
using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>One node's report about its cluster (<c>CLUSTER NODES</c>). Immutable.</summary>
/// <param name="ReporterId">The ID of the node that sent the report.</param>
/// <param name="Nodes">All nodes that the reporting node knows, including itself.</param>
internal sealed record ClusterView(string ReporterId, IReadOnlyList<ClusterNodeState> Nodes)
{
    /// <summary>Gets the time at which this instance requested the report, as a timestamp of its clock.</summary>
    public long At { get; init; }

    /// <summary>Gets the time on the reporting node's clock, in milliseconds since 1970.</summary>
    public long ReporterTime { get; init; }

    /// <summary>Gets the node that sent the report.</summary>
    public ClusterNodeState Self => Nodes.First(node => node.IsSelf);

    /// <summary>Gets the number of slots whose primary has not failed.</summary>
    public int ServedSlots => Nodes
        .Where(node => node.IsPrimary && !node.IsFailed)
        .SelectMany(node => node.Slots)
        .Sum(range => range.Count);

    public static async Task<ClusterView> ReadAsync(NodeLink node, CancellationToken cancellationToken)
    {
        var reply = await node.ExecuteAsync(cancellationToken, "CLUSTER", "NODES").ConfigureAwait(false);
        return Parse((string)reply!, node.Node);
    }

    /// <summary>Reads a node's report together with the times that show how recent its knowledge is.</summary>
    public static async Task<ClusterView> ReadWithTimesAsync(
        NodeLink node,
        TimeProvider clock,
        CancellationToken cancellationToken)
    {
        var at = clock.GetTimestamp();
        var replies = await node.PipelineAsync(cancellationToken, ["CLUSTER", "NODES"], ["TIME"]).ConfigureAwait(false);
        if (replies is not [string nodes, object?[] and [string seconds, string microseconds]])
        {
            throw new FormatException("The replies to CLUSTER NODES and TIME have an unknown format.");
        }

        var time = long.Parse(seconds, CultureInfo.InvariantCulture) * 1000;
        time += long.Parse(microseconds, CultureInfo.InvariantCulture) / 1000;
        return Parse(nodes, node.Node) with { At = at, ReporterTime = time };
    }

    /// <summary>Returns the time since a node last answered, as far as the reporting node knows.</summary>
    public TimeSpan TimeSinceReplyOf(ClusterNodeState node)
        => node.IsSelf ? TimeSpan.Zero : TimeSpan.FromMilliseconds(Math.Max(0, ReporterTime - node.LastReplyTime));

    /// <summary>Parses a reply to <c>CLUSTER NODES</c>.</summary>
    /// <param name="text">The reply.</param>
    /// <param name="reporter">
    /// The address of the node that replied. The reply lacks this address if the node does not know it.
    /// </param>
    /// <exception cref="FormatException">The reply is invalid.</exception>
    public static ClusterView Parse(string text, EndPoint reporter)
    {
        var nodes = text
            .Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(line => ClusterNodeState.Parse(line, reporter))
            .ToList();
        var self = nodes.Find(node => node.IsSelf)
            ?? throw new FormatException("The reply to CLUSTER NODES has no line with the flag 'myself'.");
        return new ClusterView(self.Id, nodes);
    }
}
