using System.Diagnostics;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Coordination;

/// <summary>
/// Acquires leases on several independent Redis servers (Redlock). A client holds a lease if a majority of the servers
/// has granted it, so leases survive the loss of any minority.
/// </summary>
/// <remarks>
/// <para>
/// The provider sends each request to all nodes at the same time. It acquires the lease if a majority grants it before
/// it expires. The safety margin for clock drift is 1% of the TTL plus 2 ms. If no majority is possible, the provider
/// releases the lease on the nodes that granted it. Renewals also need a majority.
/// </para>
/// <para>
/// Callers in the same instance get the lease in FIFO order. Different instances compete for the lease when it is
/// released or expires. If none of them gets a majority, they try again after random delays.
/// </para>
/// <para>
/// Other Redlock clients can acquire the same leases, with <c>SET key token NX PX ttl</c> and compare-and-delete. See
/// https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/.
/// </para>
/// <para>
/// Safe for concurrent use. The provider has its own connection to each node. If you dispose the provider while leases
/// are held, they expire after their TTL.
/// </para>
/// </remarks>
internal sealed class RedlockProvider : ILeaseProvider, IAsyncDisposable
{
    private const int MaxProposals = 3;

    private static readonly TimeSpan s_maxBackoff = TimeSpan.FromSeconds(1);

    private readonly RedlockOptions _options;
    private readonly RedlockTokens _tokens;
    private readonly RedlockWaiters _waiters = new();
    private readonly TimeProvider _clock;
    private readonly LeaseTelemetry _telemetry;
    private readonly string _id = Guid.NewGuid().ToString("N");
    private long _lastOwner;
    private bool _disposed;

    /// <summary>Initializes a new instance and starts to connect to the nodes.</summary>
    /// <param name="options">The options. Do not change them afterwards.</param>
    /// <param name="clock">
    /// The clock for timeouts, the expiry of leases and fencing tokens; null for the system clock.
    /// </param>
    /// <param name="logger">The logger; null to disable logging.</param>
    /// <exception cref="ArgumentException">An option is invalid. The message contains its name.</exception>
    public RedlockProvider(RedlockOptions options, TimeProvider? clock = null, ILogger<RedlockProvider>? logger = null)
    {
        ArgumentNullException.ThrowIfNull(options);
        logger ??= NullLogger<RedlockProvider>.Instance;
        _options = options;
        _clock = clock ?? TimeProvider.System;
        _telemetry = new LeaseTelemetry("redlock", logger);
        _tokens = new RedlockTokens(_clock);
        NodeSet = new RedlockNodeSet(options, _clock, logger);
    }

    /// <summary>
    /// Gets the nodes, for callers that choose their own owner ids. For example, the owner can be a region.
    /// </summary>
    internal RedlockNodeSet NodeSet { get; }

    /// <param name="resource">
    /// The name of the lease, 1 to 1024 bytes long. It is also the lease's key on every node.
    /// </param>
    /// <inheritdoc/>
    /// <exception cref="NoQuorumException">
    /// Too many nodes failed, so no majority is possible. The first attempt throws this exception immediately. A caller
    /// that is already waiting keeps trying until <see cref="LeaseOptions.WaitTimeout"/> expires.
    /// </exception>
    public Task<ILease?> TryAcquireAsync(
        string resource,
        LeaseOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ObjectDisposedException.ThrowIf(_disposed, this);
        options = LeaseOptions.ValidCopyOf(options);
        if (options.Ttl > _options.MaxTtl)
        {
            throw new ArgumentOutOfRangeException(
                nameof(options),
                options.Ttl,
                $"{nameof(LeaseOptions)}.{nameof(LeaseOptions.Ttl)} must not exceed "
                + $"{nameof(RedlockOptions)}.{nameof(RedlockOptions.MaxTtl)}"
                + $" ({_options.MaxTtl}), the time for which a restarted node does not vote.");
        }

        LeaseKeys.Validate(resource, options);
        return _telemetry.AcquireAsync(
            resource,
            options,
            _clock,
            activity => AcquireAsync(resource, options, activity, cancellationToken));
    }

    /// <summary>Ends all waits with an <see cref="ObjectDisposedException"/> and closes the connections.</summary>
    public async ValueTask DisposeAsync()
    {
        if (!Interlocked.Exchange(ref _disposed, true))
        {
            _waiters.WakeAll();
            await NodeSet.DisposeAsync().ConfigureAwait(false);
        }
    }

    private async Task<ILease?> AcquireAsync(
        string resource,
        LeaseOptions options,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        await NodeSet.WaitForFirstContactAsync(cancellationToken).ConfigureAwait(false);
        var owner = $"{_id}.{Interlocked.Increment(ref _lastOwner):x}";
        var keys = new LeaseKeys(resource);
        var deadline = new Deadline(_clock, options.Wait);
        var waiter = new LeaseWaiter(resource, [keys.Lease, keys.Fence], owner, options, deadline);

        var mayWait = options.Wait > TimeSpan.Zero;
        if (!mayWait || _waiters.FirstOf(resource) is null)
        {
            var (lease, outcome) = await AttemptAsync(waiter, activity, cancellationToken).ConfigureAwait(false);
            ThrowIfNoQuorum(waiter, outcome);
            if (lease is not null || !mayWait)
            {
                return lease;
            }
        }

        using var wait = _telemetry.CountWaiter(waiter, activity, position: null);
        _waiters.Add(waiter);
        try
        {
            return await WaitAsync(waiter, activity, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            _waiters.Remove(waiter);
        }
    }

    private async Task<ILease?> WaitAsync(LeaseWaiter waiter, Activity? activity, CancellationToken cancellationToken)
    {
        foreach (var node in NodeSet.Nodes)
        {
            _ = node.ListenAsync(_waiters);
        }

        var splitVotes = 0;
        while (true)
        {
            waiter.BeginAttempt();
            ObjectDisposedException.ThrowIf(Volatile.Read(ref _disposed), this);
            if (_waiters.FirstOf(waiter.Resource) != waiter)
            {
                if (!await waiter.WaitAsync(LeaseOptions.MaxTtl, _clock, cancellationToken).ConfigureAwait(false))
                {
                    return null;
                }

                continue;
            }

            var sentAt = _clock.GetTimestamp();
            var (lease, outcome) = await AttemptAsync(waiter, activity, cancellationToken).ConfigureAwait(false);
            if (lease is not null || waiter.Deadline.HasPassed)
            {
                ThrowIfNoQuorum(waiter, outcome);
                return lease;
            }

            splitVotes = outcome.IsHeld ? 0 : splitVotes + 1;
            var delay = outcome.IsHeld ? UntilFree(outcome, waiter) : Backoff(splitVotes, _clock.GetElapsedTime(sentAt));
            await waiter.WaitAsync(delay, _clock, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Requests the lease from all nodes. If no majority grants it in time, releases it on the nodes that have granted
    /// it.
    /// </summary>
    private async Task<(ILease? Lease, RedlockOutcome Outcome)> AttemptAsync(
        LeaseWaiter waiter,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();

        // Read the clock before sending the request, because the nodes start the TTL later.
        var sentAt = _clock.GetTimestamp();
        var outcome = await ProposeAsync(waiter, above: 0, cancellationToken).ConfigureAwait(false);

        // Each proposal uses the same owner id, so it keeps the votes that some nodes have already given.
        for (var proposals = 1; proposals < MaxProposals && outcome.NeedsHigherToken; proposals++)
        {
            outcome = await ProposeAsync(waiter, outcome.HighestToken, cancellationToken).ConfigureAwait(false);
        }

        activity?.SetTag("redis.lock.nodes", NodeSet.Nodes.Count);
        activity?.SetTag("redis.lock.nodes.granted", outcome.Granted);
        activity?.SetTag("redis.lock.nodes.held", outcome.Held);
        activity?.SetTag("redis.lock.nodes.failed", outcome.Failed);
        if (outcome.IsGranted && Lease.ValidUntil(_clock, sentAt, waiter.Options.Ttl) > _clock.GetTimestamp())
        {
            var lease = new RedlockLease(NodeSet, waiter, sentAt, _clock, _telemetry);
            lease.Start();
            return (new LeaseHandle(lease), outcome);
        }

        foreach (var node in outcome.MayHaveGranted)
        {
            _ = node.ReleaseAsync(waiter, hadMajority: false);
        }

        cancellationToken.ThrowIfCancellationRequested();
        return (null, outcome);
    }

    private Task<RedlockOutcome> ProposeAsync(LeaseWaiter waiter, long above, CancellationToken cancellationToken)
    {
        // A waiter never repeats a token. Otherwise, the late release of a failed attempt could release its lease.
        waiter.FencingToken = _tokens.Next(Math.Max(above, waiter.FencingToken));
        return NodeSet.VoteAsync(waiter, cancellationToken);
    }

    private static void ThrowIfNoQuorum(LeaseWaiter waiter, RedlockOutcome outcome)
    {
        if (outcome.IsWithoutQuorum)
        {
            throw outcome.ToException(waiter.Resource);
        }
    }

    // A waiter sleeps no longer than its own TTL, because the next holder's lease may be shorter than the current one.
    private static TimeSpan UntilFree(RedlockOutcome outcome, LeaseWaiter waiter)
        => Min(outcome.ExpiresIn, waiter.Options.Ttl) + RandomBelow(TimeSpan.FromMilliseconds(5));

    /// <summary>Returns a random delay that grows with each split vote, so that one of the competitors wins.</summary>
    private static TimeSpan Backoff(int splitVotes, TimeSpan voteDuration)
    {
        var backoff = (voteDuration + TimeSpan.FromMilliseconds(1)) * (1 << Math.Min(splitVotes, 12));
        return RandomBelow(Min(backoff, s_maxBackoff));
    }

    private static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;

    private static TimeSpan RandomBelow(TimeSpan below) => below * Random.Shared.NextDouble();
}
