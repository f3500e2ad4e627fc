namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Determines which node serves each slot, based on the reports from all nodes. If two nodes claim a slot, the one with the higher
/// configuration epoch serves it. Not safe for concurrent use.
/// </summary>
/// <remarks>
/// The epoch matters because a primary that resumes after a pause still claims its slots, even if a replica has replaced it. A node with a
/// lower epoch gets a slot only when the node with the higher epoch stops claiming it. The same applies when no report has mentioned the
/// node with the higher epoch for ten seconds, for example because the whole cluster was recreated.
/// </remarks>
internal sealed class SlotClaims
{
    private const long GivenUp = -1;

    private static readonly TimeSpan s_staleTimeout = TimeSpan.FromSeconds(10);

    private readonly TimeProvider _clock;
    private readonly string?[] _owners = new string?[KeySlot.Count];
    private readonly long[] _epochs = new long[KeySlot.Count];
    private readonly Dictionary<string, long> _lastListedAt = new(StringComparer.Ordinal);

    public SlotClaims(TimeProvider clock)
    {
        _clock = clock;
        Array.Fill(_epochs, GivenUp);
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
        foreach (var node in view.Nodes)
        {
            if (!node.IsPrimary)
            {
                continue;
            }
            foreach (var (first, last) in node.Slots)
            {
                for (var slot = first; slot <= last; slot++)
                {
                    if (node.Epoch > _epochs[slot])
                    {
                        _epochs[slot] = node.Epoch;
                        changed |= _owners[slot] != node.Id;
                        _owners[slot] = node.Id;
                    }
                }
            }
        }
        ReleaseUnclaimedSlots(view.Nodes.First(n => n.Id == view.ReporterId));
        ReleaseSlotsOfStaleNodes(now);
        return changed;
    }

    /// <summary>
    /// Releases the slots that the reporting node no longer claims. The node remains their owner until another node claims them.
    /// </summary>
    private void ReleaseUnclaimedSlots(ClusterNodeState self)
    {
        var slot = 0;
        foreach (var (first, last) in self.Slots.Order())
        {
            Until(first);
            slot = last + 1;
        }
        Until(KeySlot.Count);

        void Until(int end)
        {
            for (; slot < end; slot++)
            {
                if (_owners[slot] == self.Id)
                {
                    _epochs[slot] = GivenUp;
                }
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
            for (var slot = 0; slot < KeySlot.Count; slot++)
            {
                if (_owners[slot] == id)
                {
                    _epochs[slot] = GivenUp;
                }
            }
        }
    }
}
