using AspireRedis.Coordination;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Regions;

/// <summary>
/// Connects to the witnesses, the independent servers that decide which region may accept writes. A majority of the witnesses grants the
/// lease <c>active-region</c> (Redlock). The witnesses also record the last active region and its epoch. This record does not expire, so a
/// replaced region cannot become active again just because the lease has expired. Safe for concurrent use.
/// </summary>
/// <remarks>
/// The lease belongs to a region, not to a process, so a new agent can renew its predecessor's lease under the same epoch. Two agents that
/// work in one region at the same time do no harm. Both agents grant the same write permit, and neither can renew the lease once the other
/// region holds it.
/// </remarks>
internal sealed class RegionWitnesses : IAsyncDisposable
{
    private const string Lease = "active-region";
    private const int MaxProposals = 3;

    private static readonly RedisKey s_lastKey = new LeaseKeys(Lease).Companion("last");
    private static readonly string s_raiseScript = RedisScript.Read(typeof(RegionWitnesses), "raise-last");
    private static readonly string s_handOverScript = RedisScript.Read(typeof(RegionWitnesses), "hand-over");

    // The extra time that slow witnesses get after a majority has responded.
    private static readonly TimeSpan s_gracePeriod = TimeSpan.FromMilliseconds(50);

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

    private RedlockNodeSet Nodes => _provider.NodeSet;

    private int Majority => (Nodes.Nodes.Count / 2) + 1;

    /// <summary>Gets the number of witnesses that can currently vote.</summary>
    public int Ready => Nodes.Nodes.Count(n => n.IsReady && n.Connection?.IsConnected == true);

    public int Count => Nodes.Nodes.Count;

    /// <summary>
    /// Acquires a lease for this process, for example to manage a region. Returns null if another process holds the lease.
    /// </summary>
    public Task<ILease?> TryLockAsync(string name, TimeSpan ttl, TimeSpan wait, CancellationToken cancellationToken)
        => _provider.TryAcquireAsync(name, new LeaseOptions { Ttl = ttl, WaitTimeout = wait }, cancellationToken);

    /// <summary>Acquires the lease for a region under a new epoch. Returns null if the other region holds the lease.</summary>
    /// <param name="region">The region.</param>
    /// <param name="above">The value that the new epoch must exceed.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="NoQuorumException">Too few witnesses responded.</exception>
    public async Task<RegionLease?> AcquireAsync(string region, long above, CancellationToken cancellationToken)
    {
        await Nodes.WaitForFirstContactAsync(cancellationToken).ConfigureAwait(false);
        for (var proposal = 1; ; proposal++)
        {
            var token = _tokens.Next(above);
            var (lease, outcome) = await ProposeAsync(region, token, cancellationToken).ConfigureAwait(false);
            if (lease is not null)
            {
                return lease;
            }

            if (outcome.MayGrantHigherToken && proposal < MaxProposals)
            {
                above = Math.Max(above, outcome.HighestToken);
                continue;
            }

            // The votes of a minority expire automatically. Releasing them could end a lease that another agent in the region has acquired
            // in the meantime.
            if (outcome.IsWithoutQuorum)
            {
                throw NoQuorum(outcome);
            }

            return null;
        }
    }

    /// <summary>
    /// Renews a region's lease, even if another process acquired it. Returns null if the lease has expired or belongs to the other region.
    /// </summary>
    /// <exception cref="NoQuorumException">Too few witnesses responded.</exception>
    public async Task<RegionLease?> RenewAsync(string region, long epoch, CancellationToken cancellationToken)
    {
        await Nodes.WaitForFirstContactAsync(cancellationToken).ConfigureAwait(false);
        var (lease, outcome) = await ProposeAsync(region, epoch, cancellationToken).ConfigureAwait(false);
        if (lease is null && outcome.IsWithoutQuorum)
        {
            throw NoQuorum(outcome);
        }

        return lease;
    }

    /// <summary>
    /// Transfers the lease from one region to the other and records the new active region, in one step on each witness. Returns null if no
    /// majority has confirmed the transfer. Even then, some witnesses may have made the transfer.
    /// </summary>
    public async Task<RegionLease?> HandOverAsync(
        string from,
        string to,
        long above,
        CancellationToken cancellationToken)
    {
        var started = _clock.GetTimestamp();
        var token = _tokens.Next(above);
        var leaseKeys = new LeaseKeys(Lease);
        RedisKey[] keys = [leaseKeys.Lease, leaseKeys.Fence, s_lastKey];
        RedisValue[] arguments =
        [
            FormatOwner(from),
            FormatOwner(to),
            (long)_options.LeaseTtl.TotalMilliseconds,
            token,
            new RegionPermit(to, token).ToString(),
        ];
        var replies = await SendToAllAsync(
            database => database.ScriptEvaluateAsync(s_handOverScript, keys, arguments),
            cancellationToken).ConfigureAwait(false);
        return replies.Count(reply => (int)reply == 1) >= Majority ? LeaseIfValid(to, token, started) : null;
    }

    /// <summary>Releases the lease. Call this only if no write permit was granted under it.</summary>
    public Task ReleaseAsync(RegionLease lease)
        => Nodes.ReleaseAsync(Nodes.Nodes, Lease, FormatOwner(lease.Region), lease.Epoch, _options.LeaseTtl, publish: false);

    /// <summary>Returns the last active region and the lease holder; each is null if there is none.</summary>
    /// <exception cref="RegionException">Too few witnesses are available.</exception>
    public async Task<(RegionPermit? Last, string? Holder)> ReadAsync(CancellationToken cancellationToken)
    {
        await Nodes.WaitForFirstContactAsync(cancellationToken).ConfigureAwait(false);
        var replies = await SendToAllAsync(database => database.StringGetAsync([s_lastKey, Lease]), cancellationToken)
            .ConfigureAwait(false);
        if (replies.Count < Majority)
        {
            throw new RegionException(
                $"Only {replies.Count} of {Count} witnesses are available, but at least {Majority} are necessary.");
        }

        var known = replies.Select(a => RegionPermit.Parse(a[0])).ToList();
        var last = known.MaxBy(p => p?.Epoch ?? 0);
        if (last is { } newest && known.Count(p => p == newest) < Majority)
        {
            // Writes the record again, so that a majority has it. Otherwise, the next caller might reach only witnesses that name the
            // previous region.
            await WriteAsync(newest, cancellationToken).ConfigureAwait(false);
        }

        var owner = replies
            .Select(reply => (string?)reply[1])
            .OfType<string>()
            .CountBy(name => name)
            .FirstOrDefault(votes => votes.Value >= Majority)
            .Key;
        var holder = _options.Regions.FirstOrDefault(r => FormatOwner(r.Name) == owner);
        return (last, holder?.Name ?? owner);
    }

    /// <summary>Records a region as active. The region must hold the lease.</summary>
    /// <exception cref="RegionException">Too few witnesses responded, or they know a higher epoch.</exception>
    public async Task WriteAsync(RegionPermit permit, CancellationToken cancellationToken)
    {
        var replies = await SendToAllAsync(
            database => database.ScriptEvaluateAsync(s_raiseScript, [s_lastKey], [permit.ToString(), permit.Epoch]),
            cancellationToken).ConfigureAwait(false);
        if (replies.Count(a => (string?)a == permit.ToString()) < Majority)
        {
            throw new RegionException($"No majority of the witnesses recorded '{permit}' as the active region.");
        }
    }

    public ValueTask DisposeAsync() => _provider.DisposeAsync();

    private static string FormatOwner(string region) => $"region:{region}";

    private async Task<(RegionLease? Lease, RedlockOutcome Outcome)> ProposeAsync(
        string region,
        long token,
        CancellationToken cancellationToken)
    {
        // Measures from before the request, because the witnesses start the TTL later.
        var started = _clock.GetTimestamp();
        var round = Nodes.Ask(Lease, FormatOwner(region), _options.LeaseTtl, token);
        var outcome = await Nodes.WaitForOutcomeAsync(round, _options.LeaseTtl, cancellationToken).ConfigureAwait(false);
        var lease = round.Quorum.IsReached ? LeaseIfValid(region, token, started) : null;
        return (lease, outcome);
    }

    /// <summary>Returns the lease that the witnesses have granted; null if it has expired since the request started.</summary>
    private RegionLease? LeaseIfValid(string region, long epoch, long started)
    {
        var validUntil = Coordination.Lease.ValidUntil(_clock, started, _options.LeaseTtl);
        return validUntil > _clock.GetTimestamp() ? new RegionLease(region, epoch, validUntil) : null;
    }

    /// <summary>
    /// Sends a command to the witnesses and returns their replies. Once a majority has responded, waits only 50 ms for the others.
    /// </summary>
    private async Task<List<T>> SendToAllAsync<T>(Func<IDatabase, Task<T>> command, CancellationToken cancellationToken)
        where T : class
    {
        var quorum = new RedlockQuorum(Count);
        var requests = Nodes.Nodes.Select(SendAsync).ToList();
        await quorum.WaitForDecisionAsync(_options.NodeTimeout, _clock, cancellationToken).ConfigureAwait(false);

        var all = Task.WhenAll(requests);
        if (await Task.WhenAny(all, Task.Delay(s_gracePeriod, cancellationToken)).ConfigureAwait(false) != all)
        {
            cancellationToken.ThrowIfCancellationRequested();
        }

        return requests
            .Where(request => request.IsCompletedSuccessfully)
            .Select(request => request.Result)
            .OfType<T>()
            .ToList();

        async Task<T?> SendAsync(RedlockNode node)
        {
            T? reply = null;
            if (node.IsReady && node.Connection is { IsConnected: true } connection)
            {
                try
                {
                    reply = await command(connection.GetDatabase())
                        .WaitAsync(_options.NodeTimeout, cancellationToken)
                        .ConfigureAwait(false);
                }
                catch (Exception)
                {
                    // A witness that fails does not vote.
                }
            }

            quorum.Vote(reply is not null);
            return reply;
        }
    }

    private NoQuorumException NoQuorum(RedlockOutcome outcome) => new(Lease, Count, outcome.Errors);
}

/// <summary>The lease that allows a region to accept writes.</summary>
/// <param name="Region">The region that holds the lease.</param>
/// <param name="Epoch">The region's epoch, which is also the fencing token of the lease.</param>
/// <param name="ValidUntil">The time at which the lease expires, as a timestamp of the clock in <see cref="RegionWitnesses"/>.</param>
internal sealed record RegionLease(string Region, long Epoch, long ValidUntil)
{
    public RegionPermit Permit => new(Region, Epoch);
}
