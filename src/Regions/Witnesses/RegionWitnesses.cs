using System.Collections.Concurrent;
using AspireRedis.Coordination;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>
/// Connects to the witnesses, the independent servers that decide which region may accept writes. A majority grants the
/// lease, and records the region, its epoch and a recent stamp of its data. The record does not expire, so a replaced
/// region cannot become active again just because the lease has expired. Safe for concurrent use.
/// </summary>
/// <remarks>
/// The lease belongs to a region, not to an instance, so a new agent can renew its predecessor's lease under the same
/// epoch. <c>witness.lua</c> has the rules, and <c>Tests/Models/region.pml</c> checks them.
/// </remarks>
internal sealed class RegionWitnesses : IAsyncDisposable
{
    private static readonly RedisKey[] s_keys =
    [
        "active-region", "active-region:record", "active-region:promised", "active-region:empty-since",
        "active-region:permit-expiry",
    ];

    private static readonly string s_script = RedisScript.Read(typeof(RegionWitnesses), "witness");

    // The extra time that slow witnesses get after a majority has responded.
    private static readonly TimeSpan s_gracePeriod = TimeSpan.FromMilliseconds(50);

    private readonly ConcurrentDictionary<RedlockNode, bool> _isEmpty = new();
    private readonly RedlockProvider _provider;
    private readonly RedlockTokens _tokens;
    private readonly RegionOptions _options;
    private readonly TimeProvider _clock;

    public RegionWitnesses(RegionOptions options, TimeProvider clock)
    {
        _options = options;
        _clock = clock;
        _provider = new RedlockProvider(options.WitnessOptions(), clock, NullLogger<RedlockProvider>.Instance);
        _tokens = new RedlockTokens(clock);
    }

    /// <summary>Gets the number of witnesses that can currently vote.</summary>
    public int Ready => Nodes.Count(node => IsReachable(node) && !_isEmpty.GetValueOrDefault(node));

    public int Count => Nodes.Count;

    private IReadOnlyList<RedlockNode> Nodes => _provider.NodeSet.Nodes;

    private int Majority => (Count / 2) + 1;

    /// <summary>
    /// Acquires a lease for this instance, for example to manage a region. Returns null if another instance holds the lease.
    /// </summary>
    public Task<ILease?> TryLockAsync(string name, TimeSpan ttl, TimeSpan wait, CancellationToken cancellationToken)
        => _provider.TryAcquireAsync(name, new LeaseOptions { Ttl = ttl, WaitTimeout = wait }, cancellationToken);

    /// <summary>Returns the newest record. It names no region only if all witnesses respond and are empty.</summary>
    /// <exception cref="RegionException">Too few witnesses can vote.</exception>
    public async Task<WitnessRecord> ReadAsync(CancellationToken cancellationToken)
    {
        var replies = await SendToAllAsync(new Request("read"), Majority, cancellationToken).ConfigureAwait(false);
        if (replies.Count(reply => reply.IsEmpty) == Count)
        {
            return WitnessRecord.None with { EmptyFor = replies.Min(reply => reply.EmptyFor) };
        }

        RequireQuorum(replies);
        var records = replies.Select(reply => reply.Record).ToList();
        var newest = records.MaxBy(record => (record.Last?.Epoch, record.Stamp.Epoch, record.Stamp.Time))!;
        if (records.Count(record => record.Last == newest.Last) < Majority)
        {
            // Otherwise, the agents might reach different witnesses, and each would wait for the other region.
            var copy = new Request("copy", newest, newest.Last!.Value.Epoch);
            await SendToAllAsync(copy, Majority, cancellationToken).ConfigureAwait(false);
        }

        var holder = records.Select(record => record.Holder).OfType<string>().CountBy(name => name)
            .FirstOrDefault(votes => votes.Value >= Majority).Key;
        return newest with
        {
            Holder = holder,
            Promised = records.Max(record => record.Promised),
            PermitExpiry = records.Max(record => record.PermitExpiry),
        };
    }

    /// <summary>
    /// Ends the current epoch, and returns the permit of a new one. Returns null if the other region holds the lease,
    /// or if the record has changed since the caller read it.
    /// </summary>
    /// <exception cref="RegionException">Too few witnesses can vote.</exception>
    public async Task<WritePermit?> StartEpochAsync(
        string region,
        WitnessRecord known,
        CancellationToken cancellationToken)
    {
        // Epoch N + 1 is reserved for a planned switch from epoch N.
        var epoch = _tokens.Next(above: known.Promised + 1);
        var validUntil = await VoteAsync(new Request("promise", known, epoch, region), cancellationToken)
            .ConfigureAwait(false);
        return validUntil is null ? null : new WritePermit(region, epoch);
    }

    /// <summary>
    /// Acquires or renews the lease, and records the permit with a stamp that the region's primary must have from now
    /// on. Returns null if the other region holds the lease, or if a higher epoch has started.
    /// </summary>
    /// <exception cref="RegionException">Too few witnesses can vote.</exception>
    public Task<RegionLease?> LeaseAsync(WritePermit permit, RegionStamp stamp, CancellationToken cancellationToken)
        => LeaseAsync("lease", permit, stamp, cancellationToken);

    /// <summary>Acquires the lease under a new epoch. Returns null if either of the two steps is rejected.</summary>
    /// <exception cref="RegionException">Too few witnesses can vote.</exception>
    public async Task<RegionLease?> AcquireAsync(
        string region,
        WitnessRecord known,
        RegionStamp stamp,
        CancellationToken cancellationToken)
    {
        var permit = await StartEpochAsync(region, known, cancellationToken).ConfigureAwait(false);
        return permit is null ? null : await LeaseAsync(permit.Value, stamp, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Transfers the lease of a closed region to its successor. Returns null if a higher epoch has started. If the call
    /// does not succeed, some witnesses may still make the transfer, even much later.
    /// </summary>
    /// <exception cref="RegionException">Too few witnesses can vote.</exception>
    public Task<RegionLease?> HandOverAsync(WritePermit successor, RegionStamp closed)
        => LeaseAsync("hand-over", successor, closed, CancellationToken.None);

    /// <summary>Raises <see cref="WitnessRecord.PermitExpiry"/> on a majority.</summary>
    /// <exception cref="RegionException">Too few witnesses can vote.</exception>
    public async Task RecordExpiryAsync(long expiresAt, CancellationToken cancellationToken)
    {
        var request = new Request("expiry", WitnessRecord.None with { PermitExpiry = expiresAt });
        RequireQuorum(await SendToAllAsync(request, Majority, cancellationToken).ConfigureAwait(false));
    }

    /// <summary>Copies the record of a majority to each empty witness, which can then vote.</summary>
    /// <returns>The names of the witnesses that were admitted.</returns>
    /// <exception cref="RegionException">Too few witnesses can vote.</exception>
    public async Task<IReadOnlyList<string>> AdmitAsync(CancellationToken cancellationToken)
    {
        // After this time, every lease and every request that the witness has voted for has expired.
        var empty = await FindEmptyAsync(_options.LeaseTtl, cancellationToken).ConfigureAwait(false);
        if (empty.Count == 0)
        {
            return [];
        }

        var record = await ReadAsync(cancellationToken).ConfigureAwait(false);
        return record.Last is null ? [] : await AdmitAsync(empty, record, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Checks that the lease which the empty witnesses have forgotten had expired when the caller read them. Until
    /// then, either region can still get a write permit, so the servers do not show which one was last active.
    /// </summary>
    /// <exception cref="RegionException">The lease may still be valid.</exception>
    public void RequireForgottenLeaseExpired(WitnessRecord empty)
    {
        if (empty.EmptyFor < _options.LeaseTtl)
        {
            throw new RegionException(
                "The witnesses have just lost their data, so a region may still hold the lease. "
                + $"It expires within {_options.LeaseTtl.TotalSeconds:0} s.");
        }
    }

    /// <summary>Returns the latest time in ms at which the permit that was granted with a stamp can expire.</summary>
    public long MaxExpiryOf(RegionStamp stamp) => (stamp.Time / 1000) + (long)_options.LeaseTtl.TotalMilliseconds;

    /// <summary>Stores the first record, if all witnesses have been empty for a minimum time.</summary>
    /// <exception cref="RegionException">A witness is unavailable, or has not been empty for long enough.</exception>
    public async Task<WitnessRecord> InitializeAsync(
        WritePermit permit,
        RegionStamp stamp,
        TimeSpan minEmptyTime,
        CancellationToken cancellationToken)
    {
        var empty = await FindEmptyAsync(minEmptyTime, cancellationToken).ConfigureAwait(false);
        if (empty.Count < Count)
        {
            throw new RegionException(
                $"Only {empty.Count} of {Count} witnesses have been empty for {minEmptyTime.TotalSeconds:0} s. Try again.");
        }

        var record = new WitnessRecord(permit, permit.Region)
        {
            Stamp = stamp,
            Promised = permit.Epoch,
            PermitExpiry = MaxExpiryOf(stamp),
        };
        await AdmitAsync(empty, record, cancellationToken).ConfigureAwait(false);
        return record;
    }

    public ValueTask DisposeAsync() => _provider.DisposeAsync();

    private static bool IsReachable(RedlockNode node) => node is { IsReady: true, Connection.IsConnected: true };

    private async Task<List<Reply>> FindEmptyAsync(TimeSpan minEmptyTime, CancellationToken cancellationToken)
    {
        var replies = await SendToAllAsync(new Request("read"), Count, cancellationToken).ConfigureAwait(false);
        return replies.FindAll(reply => reply.IsEmpty && reply.EmptyFor >= minEmptyTime);
    }

    private async Task<IReadOnlyList<string>> AdmitAsync(
        List<Reply> empty,
        WitnessRecord record,
        CancellationToken cancellationToken)
    {
        var requests = empty.Select(
            reply => SendAsync(reply.Node, new Request("admit", record, record.Promised, reply.EmptySince!)));
        var replies = await Task.WhenAll(requests).WaitAsync(cancellationToken).ConfigureAwait(false);
        return [.. replies.OfType<Reply>().Where(reply => reply.IsAccepted).Select(reply => reply.Node.Name)];
    }

    private async Task<RegionLease?> LeaseAsync(
        string action,
        WritePermit permit,
        RegionStamp stamp,
        CancellationToken cancellationToken)
    {
        var record = new WitnessRecord(permit, permit.Region) { Stamp = stamp };
        var validUntil = await VoteAsync(new Request(action, record, permit.Epoch), cancellationToken)
            .ConfigureAwait(false);
        return validUntil is null ? null : new RegionLease(permit.Region, permit.Epoch, validUntil.Value);
    }

    /// <summary>Returns the time until which the votes are valid; null if no majority has accepted in time.</summary>
    private async Task<long?> VoteAsync(Request request, CancellationToken cancellationToken)
    {
        // Measures from before the request, because the witnesses start the TTL later.
        var validUntil = Lease.ValidUntil(_clock, _clock.GetTimestamp(), _options.LeaseTtl);
        var replies = await SendToAllAsync(request, Majority, cancellationToken).ConfigureAwait(false);
        RequireQuorum(replies);
        var isAccepted = replies.Count(reply => reply.IsAccepted) >= Majority;
        return isAccepted && _clock.GetTimestamp() < validUntil ? validUntil : null;
    }

    private void RequireQuorum(List<Reply> replies)
    {
        var empty = replies.Count(reply => reply.IsEmpty);
        var voters = replies.Count - empty;
        if (voters < Majority)
        {
            var advice = empty == 0 ? "" : $" {empty} more are empty; see 'Replace a witness' in docs/guides/runbooks.md.";
            throw new RegionException(
                $"Only {voters} of {Count} witnesses are available, but at least {Majority} are necessary.{advice}");
        }
    }

    /// <summary>Sends a request to all witnesses. Once enough have accepted it, waits only 50 ms for the others.</summary>
    private async Task<List<Reply>> SendToAllAsync(Request request, int enough, CancellationToken cancellationToken)
    {
        await _provider.NodeSet.WaitForFirstContactAsync(cancellationToken).ConfigureAwait(false);
        var requests = Nodes.Select(node => SendAsync(node, request)).ToList();
        var pending = requests.ToList();
        while (pending.Count > 0 && Replies().Count(reply => reply.IsAccepted) < enough)
        {
            pending.Remove(await Task.WhenAny(pending).WaitAsync(cancellationToken).ConfigureAwait(false));
        }

        await Task.WhenAny(Task.WhenAll(requests), Task.Delay(s_gracePeriod, cancellationToken)).ConfigureAwait(false);
        return [.. Replies()];

        IEnumerable<Reply> Replies() => requests.Where(r => r.IsCompleted).Select(r => r.Result).OfType<Reply>();
    }

    private async Task<Reply?> SendAsync(RedlockNode node, Request request)
    {
        if (!IsReachable(node))
        {
            return null;
        }

        var record = $"{request.Record?.Last} {request.Record?.Stamp}";
        var ttl = (long)_options.LeaseTtl.TotalMilliseconds;
        var expiry = request.Record?.PermitExpiry ?? 0;
        RedisValue[] arguments = [request.Action, record, ttl, request.Epoch, request.Detail, expiry];
        RedisResult result;
        try
        {
            result = await node.Connection!.GetDatabase().ScriptEvaluateAsync(s_script, s_keys, arguments)
                .WaitAsync(_options.NodeTimeout).ConfigureAwait(false);
        }
        catch (Exception)
        {
            // A witness that fails does not vote.
            return null;
        }

        _isEmpty[node] = result[1].IsNull;
        if (result[1].IsNull)
        {
            var emptyFor = TimeSpan.FromMilliseconds((long)result[3]);
            return new Reply(node, IsAccepted: false, WitnessRecord.None, (string?)result[2], emptyFor);
        }

        var text = (string)result[1]!;
        var stored = new WitnessRecord(WritePermit.Parse(text), (string?)result[3])
        {
            Stamp = RegionStamp.Parse(text.Split(' ', 3)[^1]),
            Promised = (long)result[2],
            PermitExpiry = (long?)result[4] ?? 0,
        };
        return new Reply(node, IsAccepted: (int)result[0] == 1, stored);
    }

    private sealed record Request(string Action, WitnessRecord? Record = null, long Epoch = 0, string Detail = "");

    private sealed record Reply(
        RedlockNode Node,
        bool IsAccepted,
        WitnessRecord Record,
        string? EmptySince = null,
        TimeSpan EmptyFor = default)
    {
        public bool IsEmpty => EmptySince is not null;
    }
}
