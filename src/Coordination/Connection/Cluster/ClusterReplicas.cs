namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Counts the replicas that the cluster could promote if a primary failed. All of them must acknowledge a durable write; see <see
/// cref="PromotableReplicas"/>. Safe for concurrent use.
/// </summary>
internal sealed class ClusterReplicas(TimeProvider clock)
{
    private static readonly TimeSpan s_fresh = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    // The latest report of each node, by node ID.
    private readonly Dictionary<string, NodeReport> _reports = new(StringComparer.Ordinal);
    private readonly HashSet<string> _everListed = new(StringComparer.Ordinal);
    private int _version;

    /// <summary>Adds a node's report.</summary>
    public void Apply(ClusterView view)
    {
        var replicas = view.Nodes.Where(n => n.PrimaryId is not null && !n.IsUnknown)
            .Select(n => (Primary: n.PrimaryId!, n.Name, n.IsFailed)).OrderBy(r => r.Name, StringComparer.Ordinal).ToList();
        lock (_lock)
        {
            replicas.ForEach(r => _everListed.Add(r.Name));
            var living = replicas.Where(r => !r.IsFailed).Select(r => (r.Primary, r.Name)).ToList();
            if (!_reports.TryGetValue(view.ReporterId, out var before) || !before.Living.SequenceEqual(living))
            {
                _version++;
            }
            _reports[view.ReporterId] = new(living, clock.GetTimestamp());
        }
    }

    /// <summary>
    /// Returns how many replicas could be promoted. These are the replicas that replicate from the primary and that no recent report
    /// considers down.
    /// </summary>
    /// <param name="primaryId">The ID of the primary that receives the writes.</param>
    /// <param name="followers">The replicas that were seen replicating from the primary, by the names that the primary reports.</param>
    public PromotableCount Of(string primaryId, IReadOnlyDictionary<string, long> followers)
    {
        lock (_lock)
        {
            var fresh = _reports.Values.Where(s => clock.GetElapsedTime(s.At) < s_fresh).ToList();
            // If there is no recent report, this process may be cut off from the network. In that case, use the old reports.
            var listed = (fresh.Count > 0 ? fresh : [.. _reports.Values]).SelectMany(s => s.Living).Where(r => r.Primary == primaryId)
                .Select(r => r.Name).ToHashSet(StringComparer.Ordinal);
            // A name that no node has ever reported belongs to a replica that the primary sees at another address, for example behind a
            // proxy. Always count such a replica, because no report would show that it is down.
            var count = followers.Keys.Count(name => listed.Contains(name) || !_everListed.Contains(name));
            return new PromotableCount(count, listed.IsSubsetOf(followers.Keys),
                fresh.Count > 0 ? fresh.Min(s => s.At) + (long)(s_fresh.TotalSeconds * clock.TimestampFrequency) : long.MaxValue,
                0, _version);
        }
    }

    /// <summary>Returns true if a count is still valid: no report has changed it since, and none has expired.</summary>
    public bool IsCurrent(in PromotableCount count)
        => count.Version == Volatile.Read(ref _version) && clock.GetTimestamp() < count.ValidUntil;

    private sealed record NodeReport(IReadOnlyList<(string Primary, string Name)> Living, long At);
}
