using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Counts the replicas that the Sentinels could promote if the primary failed. All of them must acknowledge a durable write. Safe for
/// concurrent use.
/// </summary>
/// <remarks>
/// If fewer acknowledgements were enough, a write could be lost. While one replica is being promoted, another may still replicate from the
/// old primary. It could then acknowledge a write that the new primary lacks.
/// <para>
/// Sentinels do not promote a replica that they consider down. After a replica fails, writes therefore wait for it only until the
/// Sentinels notice the failure. Sentinels also never promote a replica with <c>replica-priority 0</c>. Set this before you restart a
/// replica, so that no write waits for it.
/// </para>
/// </remarks>
internal sealed class PromotableReplicas(TimeProvider clock)
{
    private static readonly TimeSpan s_fresh = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private readonly Dictionary<(string Sentinel, EndPoint Primary), (IReadOnlyList<SentinelReplicaView> Replicas, long At)> _seen = [];
    private int _version;

    /// <summary>Adds a Sentinel's report.</summary>
    public void Apply(SentinelView view)
    {
        lock (_lock)
        {
            var key = (view.Id, view.Primary);
            var replicas = view.Replicas;
            if (view.Flags != "master")
            {
                // A failover may be imminent. An excluded replica may have become promotable without this Sentinel noticing.
                replicas = [.. replicas.Select(r => r with { IsExcluded = false })];
                if (_seen.TryGetValue(key, out var before))
                {
                    // A Sentinel that considers the primary down may also be wrong about a replica that it considers down. That replica
                    // could still be promoted, so the previous report counts too. If both reports agree on a replica, keep the older
                    // entry, which is less likely to exclude the replica.
                    replicas = [.. before.Replicas.Where(r => !r.IsExcluded).Concat(replicas)
                        .DistinctBy(r => (r.Name, r.IsInSync, r.IsOutOfSync))];
                }
            }
            _seen[key] = (replicas, clock.GetTimestamp());
            _version++;
        }
    }

    /// <summary>Removes the reports from a Sentinel that no longer belongs to the deployment.</summary>
    public void RemoveSentinel(string sentinel)
    {
        lock (_lock)
        {
            foreach (var key in _seen.Keys.Where(k => k.Sentinel == sentinel).ToList())
            {
                _seen.Remove(key);
            }
            _version++;
        }
    }

    /// <summary>
    /// Removes old reports about a node that has become the primary again. The replicas in these reports may not have reconnected to the
    /// node yet.
    /// </summary>
    public void Reset(EndPoint primary)
    {
        lock (_lock)
        {
            foreach (var key in _seen.Keys.Where(k => k.Primary.Equals(primary)).ToList())
            {
                _seen.Remove(key);
            }
            _version++;
        }
    }

    /// <summary>Returns how many replicas could be promoted.</summary>
    /// <remarks>
    /// A replica counts if a Sentinel reports that it is in sync. It also counts if it was seen replicating from the primary, unless a
    /// Sentinel has since found it disconnected. The count is 0 if no Sentinel has reported on this primary.
    /// </remarks>
    /// <param name="primary">The primary that receives the writes.</param>
    /// <param name="followers">
    /// The replicas that were seen replicating from the primary, each with the time of the last observation.
    /// </param>
    /// <param name="majority">The majority of the Sentinels. If this many reports are recent, older reports are ignored.</param>
    public PromotableCount Of(EndPoint primary, IReadOnlyDictionary<string, long> followers, int majority)
    {
        lock (_lock)
        {
            var seen = _seen.Where(s => s.Key.Primary.Equals(primary)).Select(s => s.Value).ToList();
            var fresh = seen.FindAll(s => clock.GetElapsedTime(s.At) < s_fresh);
            var suffice = fresh.Count >= majority;
            // Combine the reports, because a Sentinel may not know every replica.
            var all = (suffice ? fresh : seen).SelectMany(s => s.Replicas).ToList();
            var listed = all.FindAll(r => !r.IsExcluded);
            var counted = listed
                .Where(r => r.IsInSync || (followers.TryGetValue(r.Name, out var at) && !(r.IsOutOfSync && r.AskedAt > at)))
                .Select(r => r.Name).ToHashSet(StringComparer.Ordinal);
            return new PromotableCount(
                counted.Count,
                listed.TrueForAll(r => counted.Contains(r.Name) && followers.ContainsKey(r.Name)),
                suffice && fresh.Count > 0 ? fresh.Min(s => s.At) + (long)(s_fresh.TotalSeconds * clock.TimestampFrequency) : long.MaxValue,
                majority, _version, [.. all.Where(r => r.IsExcluded).Select(r => r.Name).Except(listed.Select(r => r.Name))]);
        }
    }

    /// <summary>Returns true if a count is still valid: no report has arrived since, and none has expired.</summary>
    public bool IsCurrent(in PromotableCount count, int majority)
        => count.Version == Volatile.Read(ref _version) && count.Majority == majority && clock.GetTimestamp() < count.ValidUntil;
}
