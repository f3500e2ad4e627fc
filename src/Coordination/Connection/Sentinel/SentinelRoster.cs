using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Tracks which Sentinels belong to a deployment. A Sentinel counts if it answers, or if the others list it, because it may be unreachable
/// only from this process. After <c>SENTINEL RESET</c>, the others no longer list a removed Sentinel, and it soon stops counting.
/// </summary>
/// <remarks>
/// Sentinels are identified by ID. A Sentinel can have several addresses, and an address can later belong to another Sentinel. <see
/// cref="Majority"/> can be read from any thread. The other members are not safe for concurrent use.
/// </remarks>
internal sealed class SentinelRoster
{
    /// <summary>
    /// The time after which a Sentinel that neither answers nor is listed stops counting. After a reset, Sentinels need about two seconds
    /// to find each other again, and must still count during that time.
    /// </summary>
    public static readonly TimeSpan AbsenceTimeout = TimeSpan.FromSeconds(10);

    private readonly Dictionary<string, Entry> _known = new(StringComparer.Ordinal);
    private volatile int _majority = int.MaxValue;

    /// <summary>
    /// Gets the number of Sentinels that must agree: a majority of all Sentinels, and at least the quorum. This is <see
    /// cref="int.MaxValue"/> until a Sentinel has answered.
    /// </summary>
    public int Majority => _majority;

    /// <summary>Gets the addresses of the Sentinels that did not answer.</summary>
    public IEnumerable<EndPoint> Unreachable => _known.Values.Where(e => !e.Answers).SelectMany(e => e.EndPoints);

    /// <summary>Returns true if the address may belong to one of the deployment's Sentinels.</summary>
    public bool IsKnown(EndPoint node) => _known.Values.Any(e => e.EndPoints.Contains(node));

    /// <summary>Updates the list of Sentinels.</summary>
    /// <param name="answers">The recent reports, with the address of each Sentinel.</param>
    /// <param name="now">The current time, from a monotonic clock.</param>
    /// <returns>The IDs of the Sentinels that no longer count.</returns>
    public IReadOnlyList<string> Refresh(IReadOnlyCollection<(EndPoint At, SentinelView View)> answers, TimeSpan now)
    {
        if (answers.Count == 0)
        {
            // No Sentinel answered. The cause may be this process's own network, so keep the list unchanged.
            return [];
        }
        var views = answers.Select(a => a.View).DistinctBy(v => v.Id).ToList();
        // If another Sentinel now answers at an address, remove the address from the previous Sentinel.
        foreach (var (at, view) in answers)
        {
            foreach (var (_, former) in _known.Where(k => k.Key != view.Id))
            {
                former.EndPoints.Remove(at);
            }
        }
        foreach (var entry in _known.Values)
        {
            entry.Answers = false;
        }
        foreach (var (at, view) in answers)
        {
            var entry = GetOrAdd(view.Id);
            entry.Answers = true;
            entry.EndPoints.Add(at);
        }
        // A Sentinel is listed if at least half of the answering Sentinels know it. Counting one too many is safer than counting one too
        // few.
        var named = views.SelectMany(v => v.Others.DistinctBy(o => o.Id)).GroupBy(o => o.Id, StringComparer.Ordinal)
            .Where(g => 2 * g.Count() >= views.Count).ToDictionary(g => g.Key, g => g.Select(o => o.Node), StringComparer.Ordinal);
        foreach (var (id, nodes) in named)
        {
            var entry = GetOrAdd(id);
            if (!entry.Answers)
            {
                entry.EndPoints.Clear();
            }
            entry.EndPoints.UnionWith(nodes);
        }
        var gone = new List<string>();
        foreach (var (id, entry) in _known)
        {
            entry.AbsentSince = entry.Answers || named.ContainsKey(id) ? null : entry.AbsentSince ?? now;
            if (entry.EndPoints.Count == 0 || now - entry.AbsentSince >= AbsenceTimeout)
            {
                gone.Add(id);
            }
        }
        gone.ForEach(id => _known.Remove(id));
        // The majority is never below the quorum, because a Sentinel that has lost its configuration file knows no other Sentinels.
        _majority = Math.Max((_known.Count / 2) + 1, views.Max(v => v.Quorum));
        return gone;
    }

    private Entry GetOrAdd(string id)
    {
        if (!_known.TryGetValue(id, out var entry))
        {
            _known[id] = entry = new Entry();
        }
        return entry;
    }

    private sealed class Entry
    {
        public HashSet<EndPoint> EndPoints { get; } = [];

        public bool Answers { get; set; }

        public TimeSpan? AbsentSince { get; set; }
    }
}
