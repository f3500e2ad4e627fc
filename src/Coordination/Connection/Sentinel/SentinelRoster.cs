using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Tracks which Sentinels belong to a deployment. A Sentinel counts as a member if it answers, or if the others list
/// it, because it may be unreachable only from this instance. After <c>SENTINEL RESET</c>, the others no longer list a
/// removed Sentinel, and it soon stops counting.
/// </summary>
/// <remarks>
/// Sentinels are identified by ID. A Sentinel can have several addresses, and an address can later belong to another
/// Sentinel. <see cref="Majority"/> can be read from any thread. The other members are not safe for concurrent use.
/// </remarks>
internal sealed class SentinelRoster
{
    /// <summary>
    /// The time after which a Sentinel that neither answers nor is listed stops being a member. After a reset,
    /// Sentinels need about two seconds to find each other again, and must still count during that time.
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
    public IEnumerable<EndPoint> Unreachable
        => _known.Values.Where(entry => !entry.Answers).SelectMany(entry => entry.EndPoints);

    /// <summary>Returns true if the address may belong to one of the deployment's Sentinels.</summary>
    public bool IsKnown(EndPoint node) => _known.Values.Any(entry => entry.EndPoints.Contains(node));

    /// <summary>Updates the list of Sentinels.</summary>
    /// <param name="answers">The recent reports, with the address of each Sentinel.</param>
    /// <param name="now">The current time, from a monotonic clock.</param>
    /// <returns>The IDs of the Sentinels that no longer count.</returns>
    public IReadOnlyList<string> Refresh(IReadOnlyCollection<(EndPoint At, SentinelView View)> answers, TimeSpan now)
    {
        if (answers.Count == 0)
        {
            // No Sentinel answered. The cause may be this instance's own network, so keep the list unchanged.
            return [];
        }

        var views = answers
            .Select(answer => answer.View)
            .DistinctBy(view => view.Id)
            .ToList();
        ApplyAnswers(answers);
        var listed = ApplyListings(views);
        var removed = RemoveAbsent(listed, now);

        // The majority is never below the quorum, because a Sentinel that has lost its configuration file knows no
        // other Sentinels.
        _majority = Math.Max((_known.Count / 2) + 1, views.Max(view => view.Quorum));
        return removed;
    }

    private void ApplyAnswers(IReadOnlyCollection<(EndPoint At, SentinelView View)> answers)
    {
        // If another Sentinel now answers at an address, remove the address from the previous Sentinel.
        foreach (var (at, view) in answers)
        {
            foreach (var (_, former) in _known.Where(known => known.Key != view.Id))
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
    }

    /// <summary>Adds the Sentinels that the others list, and returns their IDs.</summary>
    private HashSet<string> ApplyListings(List<SentinelView> views)
    {
        // A Sentinel is listed if at least half of the answering Sentinels know it. Counting one too many is safer than
        // counting one too few.
        var listings = views
            .SelectMany(view => view.Others.DistinctBy(other => other.Id))
            .GroupBy(other => other.Id, other => other.Node, StringComparer.Ordinal)
            .Where(nodes => 2 * nodes.Count() >= views.Count);

        var listed = new HashSet<string>(StringComparer.Ordinal);
        foreach (var nodes in listings)
        {
            var entry = GetOrAdd(nodes.Key);
            if (!entry.Answers)
            {
                entry.EndPoints.Clear();
            }

            entry.EndPoints.UnionWith(nodes);
            listed.Add(nodes.Key);
        }

        return listed;
    }

    private List<string> RemoveAbsent(HashSet<string> listed, TimeSpan now)
    {
        var removed = new List<string>();
        foreach (var (id, entry) in _known)
        {
            var isPresent = entry.Answers || listed.Contains(id);
            entry.AbsentSince = isPresent ? null : entry.AbsentSince ?? now;
            if (entry.EndPoints.Count == 0 || now - entry.AbsentSince >= AbsenceTimeout)
            {
                _known.Remove(id);
                removed.Add(id);
            }
        }

        return removed;
    }

    private Entry GetOrAdd(string id)
    {
        if (!_known.TryGetValue(id, out var entry))
        {
            entry = new Entry();
            _known[id] = entry;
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
