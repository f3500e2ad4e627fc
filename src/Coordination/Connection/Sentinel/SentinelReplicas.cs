using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>Collects the Sentinels' reports about the replicas. Safe for concurrent use.</summary>
internal sealed class SentinelReplicas
{
    private readonly Lock _lock = new();

    // The latest report of each Sentinel, by ID. The replicas in it still count when the Sentinel no longer answers.
    private readonly Dictionary<string, SentinelView> _views = new(StringComparer.Ordinal);

    // The primary that each Sentinel named before its current one.
    private readonly Dictionary<string, EndPoint> _formerPrimaries = new(StringComparer.Ordinal);

    // Cached until the next report, because every durable write needs it.
    private (EndPoint Primary, ReplicaEvidence Evidence)? _last;

    /// <summary>Adds a Sentinel's report.</summary>
    public void Apply(SentinelView view)
    {
        lock (_lock)
        {
            if (_views.TryGetValue(view.Id, out var before) && !before.Primary.Equals(view.Primary))
            {
                _formerPrimaries[view.Id] = before.Primary;
            }

            _views[view.Id] = view;
            _last = null;
        }
    }

    /// <summary>Removes the report of a Sentinel that no longer belongs to the deployment.</summary>
    public void RemoveSentinel(string id)
    {
        lock (_lock)
        {
            _views.Remove(id);
            _formerPrimaries.Remove(id);
            _last = null;
        }
    }

    /// <summary>Returns the reports about the replicas of a primary.</summary>
    public ReplicaEvidence About(EndPoint primary)
    {
        lock (_lock)
        {
            if (_last is not { } last || !last.Primary.Equals(primary))
            {
                last = (primary, Collect(primary));
                _last = last;
            }

            return last.Evidence;
        }
    }

    /// <summary>A Sentinel needs seconds to report the former primary as down again. Writes must not wait for that.</summary>
    private ReportedReplica MarkIfReplaced(ReportedReplica replica, string sentinel)
    {
        var wasPrimary = replica.Node.Equals(_formerPrimaries.GetValueOrDefault(sentinel));
        if (wasPrimary && replica.State == ReplicaState.Unseen)
        {
            return replica with { State = ReplicaState.Replaced };
        }

        return replica;
    }

    private ReplicaEvidence Collect(EndPoint primary)
    {
        HashSet<EndPoint> servers = [];
        List<VoterReport> confirmations = [];
        var majority = 1;
        foreach (var view in _views.Values)
        {
            // If a Sentinel names another primary, that server counts too. It may have taken over.
            servers.Add(view.Primary);
            servers.UnionWith(view.Replicas.Select(replica => replica.Node));
            majority = Math.Max(majority, view.Majority);
            if (view.Primary.Equals(primary) && view.SinceReply is { } sinceReply)
            {
                var replicas = view.Replicas.Select(replica => MarkIfReplaced(replica, view.Id));
                confirmations.Add(new VoterReport(view.At, sinceReply, [.. replicas]));
            }
        }

        servers.Remove(primary);
        return new ReplicaEvidence([.. servers], confirmations, majority);
    }
}
