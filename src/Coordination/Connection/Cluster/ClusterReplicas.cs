namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Counts the replicas that the cluster could promote if a primary failed. All of them must acknowledge a durable
/// write; see <see cref="PromotableReplicas"/>. Safe for concurrent use.
/// </summary>
internal sealed class ClusterReplicas(TimeProvider clock)
{
    private static readonly TimeSpan s_maxReportAge = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();

    // The latest report of each node, by node ID.
    private readonly Dictionary<string, NodeReport> _reports = new(StringComparer.Ordinal);
    private readonly HashSet<string> _everListed = new(StringComparer.Ordinal);
    private int _version;

    /// <summary>Adds a node's report.</summary>
    public void Apply(ClusterView view)
    {
        var replicas = view.Nodes
            .Where(node => node.PrimaryId is not null && !node.IsUnknown)
            .OrderBy(node => node.Name, StringComparer.Ordinal)
            .ToList();
        var living = replicas
            .Where(node => !node.IsFailed)
            .Select(node => new Replica(node.PrimaryId!, node.Name))
            .ToList();

        lock (_lock)
        {
            _everListed.UnionWith(replicas.Select(node => node.Name));
            if (!_reports.TryGetValue(view.ReporterId, out var before) || !before.Living.SequenceEqual(living))
            {
                _version++;
            }

            _reports[view.ReporterId] = new(living, clock.GetTimestamp());
        }
    }

    /// <summary>
    /// Returns how many replicas could be promoted. These are the replicas that replicate from the primary and that no
    /// recent report considers down.
    /// </summary>
    /// <param name="primaryId">The ID of the primary that receives the writes.</param>
    /// <param name="followers">
    /// The replicas that were seen replicating from the primary, by the names that the primary reports.
    /// </param>
    public PromotableCount Of(string primaryId, IReadOnlyDictionary<string, long> followers)
    {
        lock (_lock)
        {
            var fresh = _reports.Values.Where(report => clock.GetElapsedTime(report.At) < s_maxReportAge).ToList();

            // If there is no recent report, this process may be cut off from the network. In that case, use the old
            // reports.
            var reports = fresh.Count > 0 ? fresh : [.. _reports.Values];
            var listed = reports
                .SelectMany(report => report.Living)
                .Where(replica => replica.PrimaryId == primaryId)
                .Select(replica => replica.Name)
                .ToHashSet(StringComparer.Ordinal);

            // The primary may see a replica at an address that CLUSTER NODES never lists, for example behind a proxy.
            // The cluster's reports then cannot show whether that replica is down, so always assume that it could be
            // promoted.
            var count = followers.Keys.Count(name => listed.Contains(name) || !_everListed.Contains(name));
            return new PromotableCount(count, listed.IsSubsetOf(followers.Keys), FirstExpiryOf(fresh), 0, _version);
        }
    }

    /// <summary>Returns true if a count is still valid: no report has changed it since, and none has expired.</summary>
    public bool IsCurrent(in PromotableCount count)
        => count.Version == Volatile.Read(ref _version) && clock.GetTimestamp() < count.ValidUntil;

    private long FirstExpiryOf(List<NodeReport> reports)
    {
        if (reports.Count == 0)
        {
            return long.MaxValue;
        }

        var maxAge = (long)(s_maxReportAge.TotalSeconds * clock.TimestampFrequency);
        return reports.Min(report => report.At) + maxAge;
    }

    private readonly record struct Replica(string PrimaryId, string Name);

    private sealed record NodeReport(IReadOnlyList<Replica> Living, long At);
}
