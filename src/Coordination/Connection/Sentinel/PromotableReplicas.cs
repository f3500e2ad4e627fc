using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Counts the replicas that the Sentinels could promote if the primary failed. All of them must acknowledge a durable
/// write. Safe for concurrent use.
/// </summary>
/// <remarks>
/// If fewer acknowledgements were enough, a write could be lost. While one replica is being promoted, another may still
/// replicate from the old primary. It could then acknowledge a write that the new primary lacks.
/// <para>
/// Sentinels do not promote a replica that they consider down. After a replica fails, writes therefore wait for it only
/// until the Sentinels notice the failure. Sentinels also never promote a replica with <c>replica-priority 0</c>. Set
/// this before you restart a replica, so that no write waits for it.
/// </para>
/// </remarks>
internal sealed class PromotableReplicas(TimeProvider clock)
{
    private static readonly TimeSpan s_maxReportAge = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private readonly Dictionary<ReportKey, Report> _reports = [];
    private int _version;

    /// <summary>Adds a Sentinel's report.</summary>
    public void Apply(SentinelView view)
    {
        lock (_lock)
        {
            var key = new ReportKey(view.Id, view.Primary);
            var replicas = view.Replicas;
            if (view.Flags != "master")
            {
                // A failover may be imminent. An excluded replica may have become promotable without this Sentinel
                // noticing.
                replicas = [.. replicas.Select(replica => replica with { IsExcluded = false })];
                if (_reports.TryGetValue(key, out var before))
                {
                    // A Sentinel that considers the primary down may also be wrong about a replica that it considers
                    // down. That replica could still be promoted, so the previous report counts too. If both reports
                    // agree on a replica, keep the older entry, which is less likely to exclude the replica.
                    var combined = before.Replicas.Where(replica => !replica.IsExcluded).Concat(replicas);
                    replicas = combined
                        .DistinctBy(replica => (replica.Name, replica.IsInSync, replica.IsOutOfSync))
                        .ToList();
                }
            }

            _reports[key] = new Report(replicas, clock.GetTimestamp());
            _version++;
        }
    }

    /// <summary>Removes the reports from a Sentinel that no longer belongs to the deployment.</summary>
    public void RemoveSentinel(string sentinel) => RemoveReports(key => key.Sentinel == sentinel);

    /// <summary>
    /// Removes old reports about a node that has become the primary again. The replicas in these reports may not have
    /// reconnected to the node yet.
    /// </summary>
    public void Reset(EndPoint primary) => RemoveReports(key => key.Primary.Equals(primary));

    /// <summary>Returns how many replicas could be promoted.</summary>
    /// <remarks>
    /// A replica counts as promotable if a Sentinel reports that it is in sync. It also counts if it was seen
    /// replicating from the primary, unless a Sentinel has since found it disconnected. The count is 0 if no Sentinel
    /// has reported on this primary.
    /// </remarks>
    /// <param name="primary">The primary that receives the writes.</param>
    /// <param name="followers">
    /// The replicas that were seen replicating from the primary, each with the time of the last observation.
    /// </param>
    /// <param name="majority">
    /// The majority of the Sentinels. If this many reports are recent, older reports are ignored.
    /// </param>
    public PromotableCount Of(EndPoint primary, IReadOnlyDictionary<string, long> followers, int majority)
    {
        lock (_lock)
        {
            var reports = _reports
                .Where(entry => entry.Key.Primary.Equals(primary))
                .Select(entry => entry.Value)
                .ToList();
            var fresh = reports.FindAll(report => clock.GetElapsedTime(report.At) < s_maxReportAge);
            var validUntil = long.MaxValue;
            if (fresh.Count >= majority)
            {
                reports = fresh;
                validUntil = FirstExpiryOf(fresh);
            }

            // Combine the reports, because a Sentinel may not know every replica.
            var all = reports.SelectMany(report => report.Replicas).ToList();
            var listed = all.FindAll(replica => !replica.IsExcluded);
            var counted = listed
                .Where(replica => IsPromotable(replica, followers))
                .Select(replica => replica.Name)
                .ToHashSet(StringComparer.Ordinal);
            var excluded = all
                .Where(replica => replica.IsExcluded)
                .Select(replica => replica.Name)
                .Except(listed.Select(replica => replica.Name));

            var isComplete = listed.TrueForAll(
                replica => counted.Contains(replica.Name) && followers.ContainsKey(replica.Name));
            return new PromotableCount(counted.Count, isComplete, validUntil, majority, _version, [.. excluded]);
        }
    }

    /// <summary>Returns true if a count is still valid: no report has arrived since, and none has expired.</summary>
    public bool IsCurrent(in PromotableCount count, int majority)
        => count.Version == Volatile.Read(ref _version)
            && count.Majority == majority
            && clock.GetTimestamp() < count.ValidUntil;

    private static bool IsPromotable(SentinelReplicaView replica, IReadOnlyDictionary<string, long> followers)
    {
        if (replica.IsInSync)
        {
            return true;
        }

        if (!followers.TryGetValue(replica.Name, out var seenAt))
        {
            return false;
        }

        var hasDisconnectedSince = replica.IsOutOfSync && replica.AskedAt > seenAt;
        return !hasDisconnectedSince;
    }

    private long FirstExpiryOf(List<Report> reports)
    {
        if (reports.Count == 0)
        {
            return long.MaxValue;
        }

        var maxAge = (long)(s_maxReportAge.TotalSeconds * clock.TimestampFrequency);
        return reports.Min(report => report.At) + maxAge;
    }

    private void RemoveReports(Func<ReportKey, bool> predicate)
    {
        lock (_lock)
        {
            foreach (var key in _reports.Keys.Where(predicate).ToList())
            {
                _reports.Remove(key);
            }

            _version++;
        }
    }

    private readonly record struct ReportKey(string Sentinel, EndPoint Primary);

    private readonly record struct Report(IReadOnlyList<SentinelReplicaView> Replicas, long At);
}
