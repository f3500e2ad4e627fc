namespace AspireRedis.Coordination;

/// <summary>The result of a request to all nodes, based on the votes that have arrived so far.</summary>
internal sealed class RedlockOutcome(RedlockVote[] votes)
{
    private readonly int _majority = (votes.Length / 2) + 1;
    private readonly RedlockVote[] _held = Array.FindAll(votes, vote => vote.Holder is not null);
    private readonly RedlockVote[] _failed = Array.FindAll(votes, vote => vote.Error is not null);
    private readonly int _tokenTooLow = votes.Count(vote => vote.LastToken > 0);

    public IReadOnlyList<RedlockVote> Votes => votes;

    public int Granted => votes.Count(vote => vote.IsGranted);

    /// <summary>Gets the number of nodes on which another client holds the lease.</summary>
    public int Held => _held.Length;

    public int Failed => _failed.Length;

    public long HighestToken => votes.Max(vote => vote.LastToken);

    public bool IsGranted => Granted >= _majority;

    /// <summary>Gets a value indicating whether a majority is impossible because too many nodes failed.</summary>
    public bool IsWithoutQuorum => PreventMajority(Failed);

    /// <summary>Gets a value indicating whether a majority is impossible because too many nodes refused.</summary>
    public bool IsRefused => PreventMajority(Held + _tokenTooLow);

    /// <summary>Gets a value indicating whether only a higher fencing token might get a majority.</summary>
    public bool NeedsHigherToken => !IsGranted && _tokenTooLow > 0 && !PreventMajority(Held + Failed);

    /// <summary>
    /// Gets a value indicating whether a single client holds the lease on a majority of the nodes. If not, several
    /// callers are competing, or too few nodes replied.
    /// </summary>
    public bool IsHeld => _held.GroupBy(vote => vote.Holder).Any(holder => holder.Count() >= _majority);

    /// <summary>Gets the time until the lease expires on the first node. Requires a node with a holder.</summary>
    public TimeSpan ExpiresIn => _held.Min(vote => vote.ExpiresIn);

    public IEnumerable<RedlockNode> MayHaveGranted
        => votes.Where(vote => vote.IsGranted || vote.IsUnknown).Select(vote => vote.Node);

    public NoQuorumException ToException(string resource)
    {
        var errors = Array.ConvertAll(_failed, vote => new RedlockNodeError(vote.Node.Name, vote.Error!));
        return new NoQuorumException(resource, votes.Length, errors);
    }

    private bool PreventMajority(int nodes) => votes.Length - nodes < _majority;
}
