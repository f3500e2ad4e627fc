namespace AspireRedis.Topology;

/// <summary>The report of each node that was queried; null for a node that did not respond.</summary>
internal sealed class NodeReports : Dictionary<RedisNode, RedisNodeReport?>
{
    /// <summary>Gets or sets the error of the first node that did not respond; null if all responded.</summary>
    public string? FirstFailure { get; set; }
}
