using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Collects the reports of a cluster's nodes about the replicas of each primary. The voters are the primaries that
/// serve slots. Safe for concurrent use.
/// </summary>
internal sealed class ClusterReplicas
{
    // With fewer primaries, the cluster cannot outvote a failed one. Only an operator or a vendor then promotes replicas.
    private const int MinVoters = 3;

    private readonly Lock _lock = new();

    // The latest report of each node, by node ID.
    private readonly Dictionary<string, ClusterView> _views = new(StringComparer.Ordinal);

    // Cached until the next report, because every durable write needs it.
    private readonly Dictionary<string, ReplicaEvidence> _evidence = new(StringComparer.Ordinal);
    private int _voters;

    /// <summary>Adds a node's report.</summary>
    public void Apply(ClusterView view)
    {
        lock (_lock)
        {
            _views[view.ReporterId] = view;
            _voters = view.Nodes.Count(IsVoter);
            _evidence.Clear();
        }
    }

    /// <summary>Returns the reports about the replicas of a primary.</summary>
    public ReplicaEvidence About(string primaryId)
    {
        lock (_lock)
        {
            if (!_evidence.TryGetValue(primaryId, out var evidence))
            {
                evidence = Collect(primaryId);
                _evidence[primaryId] = evidence;
            }

            return evidence;
        }
    }

    /// <summary>Returns the newest report of a voter; null if there is none yet.</summary>
    public ClusterView? FindNewestView()
    {
        lock (_lock)
        {
            return _views.Values.Where(view => IsVoter(view.Self)).MaxBy(view => view.At);
        }
    }

    private static bool IsVoter(ClusterNodeState node) => node.IsPrimary && node.Slots.Count > 0;

    private ReplicaEvidence Collect(string primaryId)
    {
        HashSet<EndPoint> listed = [];
        List<VoterReport> confirmations = [];
        foreach (var view in _views.Values)
        {
            var replicas = view.Nodes
                .Where(node => node.PrimaryId == primaryId && !node.IsUnknown)
                .Select(node => new ReportedReplica(node.Address!, node.IsFailed ? ReplicaState.Down : ReplicaState.Running))
                .ToList();
            listed.UnionWith(replicas.Select(replica => replica.Node));

            var primary = view.Nodes.FirstOrDefault(node => node.Id == primaryId);
            if (IsVoter(view.Self) && primary is { IsSuspected: false } && IsVoter(primary))
            {
                confirmations.Add(new VoterReport(view.At, view.TimeSinceReplyOf(primary), replicas));
            }
        }

        int? majority = _voters >= MinVoters ? (_voters / 2) + 1 : null;
        return new ReplicaEvidence([.. listed], confirmations, majority);
    }
}
