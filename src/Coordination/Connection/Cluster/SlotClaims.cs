namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Determines which node serves each slot, based on the reports from all nodes. If two nodes claim a slot, the one with
/// the higher configuration epoch serves it. Not safe for concurrent use.
/// </summary>
/// <remarks>
/// The epoch matters because a primary that resumes after a pause still claims its slots, even if a replica has
/// replaced it. A node with a lower epoch gets a slot only when the node with the higher epoch stops claiming it. The
/// same applies when no report has mentioned the node with the higher epoch for ten seconds, for example because the
/// whole cluster was recreated.
/// </remarks>
internal sealed class SlotClaims
{
    private const long Unclaimed = -1;

    private static readonly TimeSpan s_staleTimeout = TimeSpan.FromSeconds(10);

    private readonly TimeProvider _clock;
    private readonly string?[] _owners = new string?[KeySlot.Count];
    private readonly long[] _epochs = new long[KeySlot.Count];
    private readonly Dictionary<string, long> _lastListedAt = new(StringComparer.Ordinal);

    public SlotClaims(TimeProvider clock)
    {
        _clock = clock;
        Array.Fill(_epochs, Unclaimed);
    }

    /// <summary>Returns the ID of the node that serves a slot; null if it is not known.</summary>
    public string? OwnerOf(int slot) => _owners[slot];

    /// <summary>Adds a node's report. Returns true if a slot is now served by another node.</summary>
    public bool Apply(ClusterView view)
    {
        var now = _clock.GetTimestamp();
        foreach (var node in view.Nodes)
        {
            _lastListedAt[node.Id] = now;
        }

        var changed = false;
        foreach (var primary in view.Nodes.Where(node => node.IsPrimary))
        {
            changed |= ApplyClaims(primary);
        }

        ReleaseUnclaimedSlots(view.Self);
        ReleaseSlotsOfStaleNodes(now);
        return changed;
    }

    /// <summary>Returns true if a slot has a new owner.</summary>
    private bool ApplyClaims(ClusterNodeState primary)
    {
        var changed = false;
        foreach (var (first, last) in primary.Slots)
        {
            for (var slot = first; slot <= last; slot++)
            {
                if (primary.Epoch > _epochs[slot])
                {
                    _epochs[slot] = primary.Epoch;
                    changed |= _owners[slot] != primary.Id;
                    _owners[slot] = primary.Id;
                }
            }
        }

        return changed;
    }

    /// <summary>
    /// Releases the slots that the reporting node no longer claims. The node remains their owner until another node
    /// claims them.
    /// </summary>
    private void ReleaseUnclaimedSlots(ClusterNodeState self)
    {
        var start = 0;
        foreach (var (first, last) in self.Slots.OrderBy(range => range.First))
        {
            Release(self.Id, start, end: first);
            start = last + 1;
        }

        Release(self.Id, start, end: KeySlot.Count);
    }

    /// <summary>Lets any node claim the slots of an owner in a range, which excludes its end.</summary>
    private void Release(string owner, int start, int end)
    {
        for (var slot = start; slot < end; slot++)
        {
            if (_owners[slot] == owner)
            {
                _epochs[slot] = Unclaimed;
            }
        }
    }

    private void ReleaseSlotsOfStaleNodes(long now)
    {
        foreach (var (id, at) in _lastListedAt)
        {
            if (_clock.GetElapsedTime(at, now) < s_staleTimeout)
            {
                continue;
            }

            _lastListedAt.Remove(id);
            Release(id, start: 0, end: KeySlot.Count);
        }
    }
}
