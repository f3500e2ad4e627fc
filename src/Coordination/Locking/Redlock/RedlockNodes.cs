using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// The nodes of a provider. Requests are sent to all of them at the same time. Safe for concurrent use.
/// </summary>
internal sealed class RedlockNodeSet : IAsyncDisposable
{
    private readonly TimeSpan _nodeTimeout;
    private readonly TimeProvider _clock;
    private volatile bool _wereContacted;

    public RedlockNodeSet(RedlockOptions options, TimeProvider clock, ILogger logger)
    {
        var processes = new ConcurrentDictionary<string, string>(StringComparer.Ordinal);
        Nodes = options.Validate()
            .Select(connection => new RedlockNode(connection, options, processes, clock, logger))
            .ToArray();
        _nodeTimeout = options.NodeTimeout;
        _clock = clock;
    }

    public IReadOnlyList<RedlockNode> Nodes { get; }

    /// <summary>Asks every node to grant or renew a lease, without waiting for the votes.</summary>
    public RedlockRound Ask(string resource, string owner, TimeSpan ttl, long fencingToken)
        => new(Nodes, KeysOf(resource), [owner, (long)ttl.TotalMilliseconds, fencingToken]);

    /// <summary>Waits until a majority has granted the lease, or until a majority is no longer possible.</summary>
    public async Task<RedlockOutcome> WaitForOutcomeAsync(
        RedlockRound round,
        TimeSpan ttl,
        CancellationToken cancellationToken)
    {
        // If the TTL is shorter than the node timeout, the nodes must reply within the TTL.
        var timeout = ttl < _nodeTimeout ? ttl : _nodeTimeout;
        var isDecided = await round.Quorum.WaitForDecisionAsync(timeout, _clock, cancellationToken).ConfigureAwait(false);
        return round.Count(waited: isDecided ? null : timeout);
    }

    /// <summary>Releases a lease on nodes that may have granted it.</summary>
    /// <param name="nodes">The nodes.</param>
    /// <param name="resource">The name of the lease.</param>
    /// <param name="owner">The owner id.</param>
    /// <param name="fencingToken">The fencing token of the lease.</param>
    /// <param name="ttl">
    /// The time until the lease expires. Until then, the release is retried on unavailable nodes.
    /// </param>
    /// <param name="publish">true to notify waiters; otherwise, false.</param>
    /// <param name="inVain">
    /// true if the caller failed to get a majority; otherwise, false. If true, the nodes restore their previous fencing
    /// token.
    /// </param>
    /// <returns>true if a majority of these nodes replied; otherwise, false.</returns>
    public async Task<bool> ReleaseAsync(
        IReadOnlyList<RedlockNode> nodes,
        string resource,
        string owner,
        long fencingToken,
        TimeSpan ttl,
        bool publish,
        bool inVain = false)
    {
        if (nodes.Count == 0)
        {
            return true;
        }

        var keys = KeysOf(resource);
        var channel = publish ? (string)RedlockQueue.Channel(resource)! : "";
        RedisValue[] arguments = [owner, fencingToken, channel, inVain];
        var quorum = new RedlockQuorum(nodes.Count);
        foreach (var node in nodes)
        {
            _ = ReleaseOneAsync(node);
        }

        var isDecided = await quorum.WaitForDecisionAsync(_nodeTimeout, _clock, CancellationToken.None).ConfigureAwait(false);
        return isDecided && quorum.IsReached;

        async Task ReleaseOneAsync(RedlockNode node)
        {
            var hasReplied = await node.ReleaseAsync(keys, arguments, ttl).ConfigureAwait(false);
            quorum.Vote(hasReplied);
        }
    }

    /// <summary>
    /// Waits until the provider has tried to connect to all nodes. After the node timeout, it is enough if a majority
    /// is ready. Later calls return immediately.
    /// </summary>
    public async ValueTask WaitForFirstContactAsync(CancellationToken cancellationToken)
    {
        if (_wereContacted)
        {
            return;
        }

        var quorum = new RedlockQuorum(Nodes.Count);
        var all = Task.WhenAll(Nodes.Select(VoteAfterContactAsync));
        var timeout = Task.Delay(_nodeTimeout, _clock, cancellationToken);
        if (await Task.WhenAny(all, timeout).ConfigureAwait(false) != all)
        {
            cancellationToken.ThrowIfCancellationRequested();
            await quorum.WaitForDecisionAsync(_nodeTimeout + TimeSpan.FromSeconds(2), _clock, cancellationToken)
                .ConfigureAwait(false);
        }

        _wereContacted = true;

        async Task VoteAfterContactAsync(RedlockNode node)
        {
            await node.FirstContact.ConfigureAwait(false);
            quorum.Vote(node.IsReady);
        }
    }

    public async ValueTask DisposeAsync()
        => await Task.WhenAll(Nodes.Select(node => node.DisposeAsync().AsTask())).ConfigureAwait(false);

    private static RedisKey[] KeysOf(string resource)
    {
        var keys = new LeaseKeys(resource);
        return [keys.Lease, keys.Fence];
    }
}

/// <summary>A request to all nodes to grant a lease, and the votes of the nodes.</summary>
internal sealed class RedlockRound
{
    private readonly IReadOnlyList<RedlockNode> _nodes;
    private readonly Vote?[] _votes;

    public RedlockRound(IReadOnlyList<RedlockNode> nodes, RedisKey[] keys, RedisValue[] arguments)
    {
        _nodes = nodes;
        _votes = new Vote?[nodes.Count];
        Quorum = new RedlockQuorum(nodes.Count);
        for (var i = 0; i < nodes.Count; i++)
        {
            _ = AskAsync(i, keys, arguments);
        }
    }

    public RedlockQuorum Quorum { get; }

    /// <summary>Counts the votes so far.</summary>
    /// <param name="waited">
    /// The time that the caller has waited. Nodes that have not replied then count as failed. If this is null, such
    /// nodes are ignored.
    /// </param>
    public RedlockOutcome Count(TimeSpan? waited)
    {
        var errors = new List<RedlockNodeError>();

        // Read each vote only once, because more votes may arrive in the meantime.
        var votes = new Vote?[_votes.Length];
        for (var i = 0; i < votes.Length; i++)
        {
            votes[i] = Volatile.Read(ref _votes[i]);
            var error = votes[i]?.Error;
            if (votes[i] is null && waited is { } time)
            {
                error = new TimeoutException($"no reply within {time.TotalMilliseconds:0} ms");
            }

            if (error is not null)
            {
                errors.Add(new RedlockNodeError(_nodes[i].Name, error));
            }
        }

        return new RedlockOutcome(votes, errors);
    }

    /// <summary>Returns the nodes that have granted the lease or may still grant it.</summary>
    public IReadOnlyList<RedlockNode> MayHaveGranted()
    {
        var nodes = new List<RedlockNode>();
        for (var i = 0; i < _nodes.Count; i++)
        {
            var vote = Volatile.Read(ref _votes[i]);
            if (vote is null || vote.IsGranted || vote.IsUnknown)
            {
                nodes.Add(_nodes[i]);
            }
        }

        return nodes;
    }

    private async Task AskAsync(int node, RedisKey[] keys, RedisValue[] arguments)
    {
        var reply = _nodes[node].Grant(keys, arguments, out var unavailableReason);
        var vote = new Vote { Error = unavailableReason };
        if (reply is not null)
        {
            try
            {
                vote = Vote.Read(await reply.ConfigureAwait(false));
            }
            catch (Exception e)
            {
                vote = new Vote { Error = e, IsUnknown = e is not RedisServerException };
            }

            _nodes[node].OnAnswer(vote.Error);
        }

        Volatile.Write(ref _votes[node], vote);
        Quorum.Vote(vote.IsGranted);
    }
}

/// <summary>
/// A node's vote. The node can grant the lease, refuse it because of another holder or a higher fencing token, or fail.
/// </summary>
internal sealed record Vote
{
    public bool IsGranted { get; private init; }

    /// <summary>Gets the current holder if the node refused the lease for this reason; otherwise, null.</summary>
    public string? Holder { get; private init; }

    /// <summary>Gets the time until the lease of the <see cref="Holder"/> expires.</summary>
    public TimeSpan ExpiresIn { get; private init; }

    /// <summary>
    /// Gets the last fencing token if the node refused the lease because the proposed token was too low; otherwise, 0.
    /// </summary>
    public long LastToken { get; private init; }

    public Exception? Error { get; init; }

    /// <summary>
    /// Gets a value indicating whether the request failed even though the node may have granted the lease.
    /// </summary>
    public bool IsUnknown { get; init; }

    /// <summary>Parses the reply of <c>redlock-grant.lua</c>.</summary>
    public static Vote Read(RedisResult reply)
    {
        var code = (int)reply[0];
        if (code == 1)
        {
            return new Vote { IsGranted = true };
        }

        if (code == -1)
        {
            return new Vote { LastToken = (long)reply[1] };
        }

        var ttlMilliseconds = (long)reply[2];
        return new Vote
        {
            Holder = (string?)reply[1] ?? "",

            // A lease that never expires ends only when its holder releases it.
            ExpiresIn = ttlMilliseconds < 0 ? LeaseOptions.MaxTtl : TimeSpan.FromMilliseconds(ttlMilliseconds + 1),
        };
    }
}

/// <summary>The result of a <see cref="RedlockRound"/>, based on the votes that have arrived so far.</summary>
internal sealed class RedlockOutcome(IReadOnlyList<Vote?> votes, IReadOnlyList<RedlockNodeError> errors)
{
    private readonly int _majority = (votes.Count / 2) + 1;
    private readonly List<Vote> _held = [.. votes.OfType<Vote>().Where(vote => vote.Holder is not null)];

    public int Granted { get; } = votes.Count(vote => vote is { IsGranted: true });

    /// <summary>Gets the number of nodes on which another client holds the lease.</summary>
    public int Held => _held.Count;

    public int TokenTooLow { get; } = votes.Count(vote => vote is { LastToken: > 0 });

    public long HighestToken => votes.Max(vote => vote?.LastToken ?? 0);

    public IReadOnlyList<RedlockNodeError> Errors => errors;

    /// <summary>Gets a value indicating whether a majority is impossible because too many nodes failed.</summary>
    public bool IsWithoutQuorum => errors.Count > votes.Count - _majority;

    /// <summary>
    /// Gets a value indicating whether a majority is impossible because too many nodes refused the lease.
    /// </summary>
    public bool IsRefused => Held + TokenTooLow > votes.Count - _majority;

    /// <summary>
    /// Gets a value indicating whether a majority might grant the lease if the caller proposes a higher fencing token.
    /// </summary>
    public bool MayGrantHigherToken
        => TokenTooLow > 0 && Granted + TokenTooLow + votes.Count(vote => vote is null) >= _majority;

    /// <summary>
    /// Gets a value indicating whether a single client holds the lease on a majority of the nodes. If not, several
    /// callers are competing, or too few nodes replied.
    /// </summary>
    public bool IsHeld => _held.GroupBy(vote => vote.Holder).Any(holder => holder.Count() >= _majority);

    /// <summary>Gets the number of nodes that must release the lease before a majority can grant it.</summary>
    public int ReleasesNeeded => Math.Max(1, Math.Min(Held, _majority - Granted - TokenTooLow));

    /// <summary>
    /// Gets the time until the lease has expired on as many nodes as <see cref="ReleasesNeeded"/> specifies.
    /// </summary>
    public TimeSpan FreeIn => _held
        .Select(vote => vote.ExpiresIn)
        .Order()
        .ElementAtOrDefault(ReleasesNeeded - 1);
}

/// <summary>
/// Counts votes until a majority has agreed, or until a majority is no longer possible. Safe for concurrent use.
/// </summary>
internal sealed class RedlockQuorum(int voters)
{
    // The caller continues on the thread that counts the deciding vote, because switching to another thread would take
    // longer.
    private readonly TaskCompletionSource _decided = new();
    private readonly int _majority = (voters / 2) + 1;
    private int _yes;
    private int _no;

    public bool IsReached => Volatile.Read(ref _yes) >= _majority;

    public void Vote(bool yes)
    {
        var isDecisive = yes
            ? Interlocked.Increment(ref _yes) == _majority
            : Interlocked.Increment(ref _no) == voters - _majority + 1;
        if (isDecisive)
        {
            _decided.TrySetResult();
        }
    }

    /// <returns>true if the vote was decided; false if the timeout expired first.</returns>
    public async Task<bool> WaitForDecisionAsync(TimeSpan timeout, TimeProvider clock, CancellationToken cancellationToken)
    {
        await _decided.Task.WaitAsync(timeout, clock, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
        return _decided.Task.IsCompleted;
    }
}
