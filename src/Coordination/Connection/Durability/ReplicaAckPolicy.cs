using System.Net;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Coordination;

/// <summary>
/// Decides which replicas must acknowledge the writes to one primary. A write waits for every replica that could be
/// promoted, and for at least one. A replica stops counting only on evidence that it has not taken over.
/// </summary>
/// <remarks>
/// The evidence must come from a majority of the voters, so one side of a network split cannot supply it alone. Without
/// voters, a silent replica counts for <see cref="DurableWriterOptions.ReplicaLossTimeout"/>.
/// Tests/Models/durability.pml checks these rules, and docs/reference/guarantees.md states their assumptions. Not safe for
/// concurrent use.
/// </remarks>
internal sealed class ReplicaAckPolicy
{
    // The offset of a replica that is not connected to the primary.
    private const long Disconnected = -1;

    private static readonly TimeSpan s_maxReportAge = TimeSpan.FromSeconds(5);

    // A network split does not cut all connections at the same instant.
    private static readonly TimeSpan s_splitMargin = TimeSpan.FromSeconds(1);

    private readonly Dictionary<EndPoint, Replica> _replicas = [];
    private readonly DurableWriterOptions _options;
    private readonly TimeProvider _clock;

    // True after a failover behind one address, until a new replica has connected. One replica less counts meanwhile.
    private bool _isOneShort;

    /// <param name="options">The options of the <see cref="DurableWriter"/>.</param>
    /// <param name="clock">The clock of the reports.</param>
    public ReplicaAckPolicy(DurableWriterOptions options, TimeProvider clock)
    {
        _options = options;
        _clock = clock;
        for (var number = 1; number <= options.Replicas; number++)
        {
            Add(UnknownReplica(number));
        }
    }

    /// <summary>Gets the number of connected replicas that the last write had to wait for, and at least 1.</summary>
    public int ReplicasToWaitFor { get; private set; } = 1;

    /// <summary>Gets a value indicating whether a replica lacks the last write, even one that no longer counts.</summary>
    public bool HasSilentReplica => _replicas.Values.Any(replica => replica.SilentSince is not null);

    /// <summary>Returns a stand-in for the address of a replica that the primary has not named.</summary>
    public static EndPoint UnknownReplica(int number) => new DnsEndPoint("unknown", number);

    /// <summary>Called for a new connection. A silent replica may have caught up while there was none.</summary>
    /// <param name="isPromoted">true if the address now leads to one of the former replicas.</param>
    public void OnReconnected(bool isPromoted)
    {
        _isOneShort |= isPromoted;
        foreach (var replica in _replicas.Values)
        {
            if (HasTimedOut(replica) && _replicas.Count > _options.Replicas)
            {
                _replicas.Remove(replica.Node);
            }

            replica.SilentSince = null;
        }
    }

    /// <summary>Decides whether the writes up to an offset are durable.</summary>
    /// <param name="connected">The connected replicas, each with the offset that it has acknowledged.</param>
    /// <param name="offset">The offset of the last write.</param>
    /// <param name="evidence">The voters' reports.</param>
    public AckVerdict Decide(IReadOnlyList<ReplicaOffset> connected, long offset, ReplicaEvidence evidence)
    {
        Observe(UseListedAddresses(connected, evidence), offset, evidence);

        var promoted = _isOneShort ? _replicas.Values.FirstOrDefault(replica => !replica.IsConnected) : null;
        _isOneShort = promoted is not null;

        var acknowledged = 0;
        var requiredAndConnected = 0;
        List<EndPoint> awaited = [];
        foreach (var replica in _replicas.Values)
        {
            var hasWrite = replica.Offset >= offset;
            if (hasWrite)
            {
                acknowledged++;
            }

            if (replica == promoted || HasStoppedCounting(replica, offset, evidence))
            {
                ForgetIfRemoved(replica, evidence);
                continue;
            }

            if (replica.IsConnected)
            {
                requiredAndConnected++;
            }

            if (!hasWrite)
            {
                awaited.Add(replica.Node);
            }
        }

        ReplicasToWaitFor = Math.Max(1, requiredAndConnected);
        return new AckVerdict(acknowledged, awaited);
    }

    /// <summary>
    /// Behind NAT, the primary sees its replicas at other addresses than the voters list. The replicas can then only
    /// be counted, so this method assigns the listed addresses to them.
    /// </summary>
    private static IReadOnlyList<ReplicaOffset> UseListedAddresses(
        IReadOnlyList<ReplicaOffset> connected,
        ReplicaEvidence evidence)
    {
        if (evidence.Replicas.Count == 0 || connected.Any(replica => evidence.Replicas.Contains(replica.Node)))
        {
            return connected;
        }

        var reported = evidence.Confirmations.SelectMany(report => report.Replicas);
        var addresses = evidence.Replicas.OrderByDescending(
            node => reported.Count(replica => replica.Node.Equals(node) && replica.State == ReplicaState.Running));
        var byOffset = connected.OrderByDescending(replica => replica.Offset).ToList();
        var renamed = byOffset.Zip(addresses, (replica, node) => replica with { Node = node });
        return [.. renamed, .. byOffset.Skip(evidence.Replicas.Count)];
    }

    /// <summary>
    /// Behind a sidecar or NAT, several replicas can announce one address. A voter's report about that address may mean any of
    /// them, so the one that is furthest behind keeps it.
    /// </summary>
    private static IEnumerable<ReplicaOffset> NumberDuplicates(IEnumerable<ReplicaOffset> withOneAddress)
    {
        var byOffset = withOneAddress.OrderBy(replica => replica.Offset).ToList();
        yield return byOffset[0];

        var (host, port) = NodeAddress.HostAndPort(byOffset[0].Node);
        for (var index = 1; index < byOffset.Count; index++)
        {
            yield return byOffset[index] with { Node = new DnsEndPoint($"{host}#{index + 1}", port) };
        }
    }

    private void Observe(IReadOnlyList<ReplicaOffset> connected, long offset, ReplicaEvidence evidence)
    {
        var offsets = new Dictionary<EndPoint, long>();
        foreach (var node in evidence.Replicas)
        {
            offsets[node] = Disconnected;
        }

        foreach (var replica in connected.GroupBy(replica => replica.Node).SelectMany(NumberDuplicates))
        {
            offsets[replica.Node] = replica.Offset;
        }

        foreach (var node in offsets.Keys)
        {
            AddOrReplace(node, offsets);
        }

        foreach (var replica in _replicas.Values)
        {
            var current = offsets.GetValueOrDefault(replica.Node, Disconnected);
            var isSilent = current < offset && current == replica.Offset;
            replica.Offset = current;
            if (!isSilent)
            {
                replica.SilentSince = null;
            }

            if (current < offset)
            {
                replica.SilentSince ??= _clock.GetTimestamp();
            }
        }
    }

    /// <summary>Adds a new replica. It replaces one that has disappeared, which may only have had another address.</summary>
    private void AddOrReplace(EndPoint node, Dictionary<EndPoint, long> present)
    {
        if (_replicas.ContainsKey(node))
        {
            return;
        }

        var replaced = _replicas.Keys.FirstOrDefault(known => !present.ContainsKey(known));
        if (replaced is not null)
        {
            _replicas.Remove(replaced);
            _isOneShort = false;
        }

        Add(node);
    }

    private void Add(EndPoint node) => _replicas[node] = new Replica(node);

    private void ForgetIfRemoved(Replica replica, ReplicaEvidence evidence)
    {
        if (evidence.HasVoters && !replica.IsConnected && !evidence.Replicas.Contains(replica.Node))
        {
            _replicas.Remove(replica.Node);
        }
    }

    private bool HasStoppedCounting(Replica replica, long offset, ReplicaEvidence evidence)
    {
        if (!evidence.HasVoters)
        {
            return HasTimedOut(replica);
        }

        var votes = 0;
        foreach (var report in evidence.Confirmations)
        {
            if (_clock.GetElapsedTime(report.At) < s_maxReportAge && RulesOut(report, replica, offset))
            {
                votes++;
            }
        }

        return votes >= evidence.Majority;
    }

    private bool HasTimedOut(Replica replica) => SilenceOf(replica, _clock.GetTimestamp()) > _options.ReplicaLossTimeout;

    /// <summary>Returns true if a voter has not promoted a replica, and would prefer one that has the write.</summary>
    private bool RulesOut(VoterReport report, Replica replica, long offset)
    {
        // In a split that separates the replica from the primary, this is true only for voters on the primary's side.
        var hasReachedPrimarySince = SilenceOf(replica, report.At) - s_splitMargin > report.SinceReply;
        var reported = report.Replicas.FirstOrDefault(candidate => candidate.Node.Equals(replica.Node));
        if (reported is null)
        {
            return !replica.IsConnected || hasReachedPrimarySince;
        }

        if (reported.State == ReplicaState.Promoted)
        {
            return false;
        }

        if (reported.Priority == 0)
        {
            return true;
        }

        var isMissing = reported.State switch
        {
            ReplicaState.Down => replica.Offset < offset,
            ReplicaState.Replaced => !replica.IsConnected || hasReachedPrimarySince,
            _ => hasReachedPrimarySince,
        };
        return isMissing && HasBetterCandidate(report, reported, offset);
    }

    private bool HasBetterCandidate(VoterReport report, ReportedReplica missing, long offset)
    {
        // Sentinel also compares the offsets of different histories, for example from before the primary restarted.
        if (missing.Offset > offset)
        {
            return false;
        }

        return report.Replicas.Any(IsBetter);

        bool IsBetter(ReportedReplica other)
        {
            var hasWrite = _replicas.GetValueOrDefault(other.Node)?.Offset >= offset;
            var isOutranked = missing.State == ReplicaState.Running && missing.Priority < other.Priority;
            return hasWrite && other.IsCandidate && !isOutranked;
        }
    }

    private TimeSpan SilenceOf(Replica replica, long until)
        => replica.SilentSince is { } since ? _clock.GetElapsedTime(since, until) : TimeSpan.Zero;

    private sealed class Replica(EndPoint node)
    {
        public EndPoint Node => node;

        public long Offset { get; set; } = Disconnected;

        public bool IsConnected => Offset != Disconnected;

        /// <summary>Gets or sets the time since which the replica has lacked a write and made no progress.</summary>
        public long? SilentSince { get; set; }
    }
}

/// <summary>A replica that is connected to the primary.</summary>
/// <param name="Node">The address of the replica.</param>
/// <param name="Offset">The offset that the replica has acknowledged.</param>
internal readonly record struct ReplicaOffset(EndPoint Node, long Offset);
