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
/// Redlock is safe under two conditions. First, the clocks of nodes and clients must run at the same speed, within 1%.
/// Second, a node that has lost a lease must not vote: see <see cref="RedlockOptions.RestartedNodes"/>, and do not let
/// nodes evict keys. Even then, a process can pause just before a write and resume after its lease has expired. Fencing
/// tokens increase with every acquisition, so that your data store can reject such a write.
/// </para>
/// <para>
/// Callers in the same process get the lease in FIFO order. Different processes compete for the lease when it is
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
public sealed class RedlockProvider : ILeaseProvider, IAsyncDisposable
{
    private const int MaxProposals = 3;

    private static readonly TimeSpan s_maxBackoff = TimeSpan.FromSeconds(1);

    private readonly RedlockOptions _options;
    private readonly RedlockTokens _tokens;
    private readonly RedlockQueues _queues;
    private readonly TimeProvider _clock;
    private readonly LeaseTelemetry _telemetry;
    private readonly CancellationTokenSource _disposing = new();
    private readonly string _id = Guid.NewGuid().ToString("N");
    private long _lastOwner;
    private int _disposed;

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
        _queues = new RedlockQueues(NodeSet.Nodes, _clock, logger);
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
        ObjectDisposedException.ThrowIf(_disposed != 0, this);
        options ??= LeaseOptions.Default;
        options.Validate();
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
        var owner = $"{_id}.{Interlocked.Increment(ref _lastOwner):x}";
        var request = new Request(resource, owner, options);
        return _telemetry.AcquireAsync(
            resource,
            _clock,
            activity => AcquireAsync(request, activity, cancellationToken));
    }

    /// <summary>Ends all waits with an <see cref="ObjectDisposedException"/> and closes the connections.</summary>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _disposed, 1) == 0)
        {
            await _disposing.CancelAsync().ConfigureAwait(false);
            await NodeSet.DisposeAsync().ConfigureAwait(false);
        }
    }

    private async Task<ILease?> AcquireAsync(Request request, Activity? activity, CancellationToken cancellationToken)
    {
        activity?.SetTag("redis.lock.nodes", NodeSet.Nodes.Count);
        await NodeSet.WaitForFirstContactAsync(cancellationToken).ConfigureAwait(false);
        var start = _clock.GetTimestamp();
        var mayWait = request.Options.Wait > TimeSpan.Zero;
        try
        {
            if (!mayWait || !_queues.IsAwaited(request.Resource))
            {
                var (lease, outcome) = await AttemptAsync(request, activity, cancellationToken).ConfigureAwait(false);
                if (lease is not null)
                {
                    return lease;
                }

                ThrowIfNoQuorum(request.Resource, outcome);
                if (!mayWait)
                {
                    return null;
                }
            }

            using var ending = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, _disposing.Token);
            return await WaitAsync(request, start, activity, ending.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
            when (_disposing.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
        {
            throw new ObjectDisposedException(nameof(RedlockProvider));
        }
    }

    private async Task<ILease?> WaitAsync(
        Request request,
        long start,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        var queue = _queues.Join(request.Resource);
        _telemetry.WaitStarted(request.Resource, activity, position: null);
        var hasTurn = false;
        var isEndless = request.Options.WaitTimeout == Timeout.InfiniteTimeSpan;
        try
        {
            var turnTimeout = isEndless ? Timeout.InfiniteTimeSpan : Remaining();
            using (var timeout = new CancellationTokenSource(turnTimeout, _clock))
            using (var either = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken))
            {
                await queue.Turn.WaitAsync(either.Token).ConfigureAwait(false);
                hasTurn = true;
            }

            // Give the subscriptions some time to become active, so that nodes can report releases.
            var subscribeTimeout = Task.Delay(Min(_options.NodeTimeout, Remaining()), _clock, cancellationToken);
            await Task.WhenAny(queue.Subscribed, subscribeTimeout).ConfigureAwait(false);

            var splitVotes = 0;
            while (true)
            {
                queue.BeginAttempt();
                var sentAt = _clock.GetTimestamp();
                var (lease, outcome) = await AttemptAsync(request, activity, cancellationToken).ConfigureAwait(false);
                if (lease is not null)
                {
                    return lease;
                }

                if (Remaining() <= TimeSpan.Zero)
                {
                    ThrowIfNoQuorum(request.Resource, outcome);
                    return null;
                }

                TimeSpan sleep;
                if (outcome.IsHeld)
                {
                    splitVotes = 0;

                    // Wait no longer than this call's own TTL, because the next holder's lease may be shorter than the
                    // current one.
                    sleep = Min(outcome.FreeIn, request.Options.Ttl) + RandomBelow(TimeSpan.FromMilliseconds(5));
                }
                else
                {
                    // Several callers are competing. Random delays let one of them win. The delays start at the
                    // duration of one vote and increase from there.
                    splitVotes++;
                    var voteDuration = _clock.GetElapsedTime(sentAt) + TimeSpan.FromMilliseconds(1);
                    var backoff = voteDuration * (1 << Math.Min(splitVotes, 12));
                    sleep = RandomBelow(Min(backoff, s_maxBackoff));
                }

                await queue.WaitAsync(outcome.ReleasesNeeded, Min(sleep, Remaining()), _clock, cancellationToken)
                    .ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException) when (!hasTurn && !cancellationToken.IsCancellationRequested)
        {
            return null;
        }
        finally
        {
            if (hasTurn)
            {
                queue.Turn.Release();
            }

            _queues.Leave(queue);
            _telemetry.WaitEnded(request.Resource);
        }

        TimeSpan Remaining()
        {
            var remaining = request.Options.Wait - _clock.GetElapsedTime(start);
            return remaining > TimeSpan.Zero ? remaining : TimeSpan.Zero;
        }
    }

    /// <summary>
    /// Requests the lease once from all nodes. If no majority grants it in time, releases it on the nodes that have
    /// granted it.
    /// </summary>
    private async Task<(ILease? Lease, RedlockOutcome Outcome)> AttemptAsync(
        Request request,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        request.Attempts++;
        var (resource, owner, options) = request;
        var above = 0L;
        for (var proposal = 1; ; proposal++)
        {
            // Read the clock before sending the request, because the nodes start the TTL later.
            var sentAt = _clock.GetTimestamp();
            var token = _tokens.Next(above);
            var round = NodeSet.Ask(resource, owner, options.Ttl, token);
            var isDone = false;
            try
            {
                var outcome = await NodeSet.WaitForOutcomeAsync(round, options.Ttl, cancellationToken).ConfigureAwait(false);
                activity?.SetTag("redis.lock.nodes.granted", outcome.Granted);
                activity?.SetTag("redis.lock.nodes.held", outcome.Held);
                activity?.SetTag("redis.lock.nodes.failed", outcome.Errors.Count);
                activity?.SetTag("redis.lock.attempts", request.Attempts);
                var until = Lease.ValidUntil(_clock, sentAt, options.Ttl);
                if (round.Quorum.IsReached && until > _clock.GetTimestamp())
                {
                    isDone = true;
                    var lease = new RedlockLease(this, resource, owner, token, until, options);
                    lease.Start();
                    return (new LeaseHandle(lease), outcome);
                }

                if (outcome.TokenTooLow > 0 && !round.Quorum.IsReached)
                {
                    above = outcome.HighestToken;
                    _tokens.Learn(above);

                    // Do not release anything before the next proposal. It uses the same owner id, so it keeps the
                    // votes that some nodes have already given.
                    isDone = outcome.MayGrantHigherToken && proposal < MaxProposals;
                }

                if (!isDone)
                {
                    return (null, outcome);
                }
            }
            finally
            {
                if (!isDone)
                {
                    _ = NodeSet.ReleaseAsync(
                        round.MayHaveGranted(),
                        resource,
                        owner,
                        token,
                        options.Ttl,
                        publish: false,
                        inVain: true);
                }
            }
        }
    }

    private void ThrowIfNoQuorum(string resource, RedlockOutcome outcome)
    {
        if (outcome.IsWithoutQuorum)
        {
            throw NoQuorum(resource, outcome);
        }
    }

    private NoQuorumException NoQuorum(string resource, RedlockOutcome outcome)
        => new(resource, NodeSet.Nodes.Count, outcome.Errors);

    private static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;

    private static TimeSpan RandomBelow(TimeSpan below) => below * Random.Shared.NextDouble();

    /// <summary>
    /// Represents a call that acquires a lease. All its attempts use the same owner id, so each attempt finds what an
    /// earlier one obtained.
    /// </summary>
    private sealed record Request(string Resource, string Owner, LeaseOptions Options)
    {
        public int Attempts { get; set; }
    }

    /// <summary>A lease that a majority of the nodes has granted. Renewals also need a majority.</summary>
    private sealed class RedlockLease(
        RedlockProvider provider,
        string resource,
        string owner,
        long fencingToken,
        long validUntil,
        LeaseOptions options)
        : Lease(resource, owner, fencingToken, validUntil, options, provider._clock, provider._telemetry)
    {
        public override string Family => "redlock";

        protected override async Task<bool> RenewAsync()
        {
            var round = provider.NodeSet.Ask(Resource, Owner, Options.Ttl, FencingToken);
            var outcome = await provider.NodeSet.WaitForOutcomeAsync(round, Options.Ttl, CancellationToken.None)
                .ConfigureAwait(false);
            if (round.Quorum.IsReached)
            {
                return true;
            }

            if (outcome.IsRefused)
            {
                return false;
            }

            throw provider.NoQuorum(Resource, outcome);
        }

        protected override async Task ReleaseAsync()
        {
            var nodes = provider.NodeSet;
            var isReleased = await nodes.ReleaseAsync(
                nodes.Nodes,
                Resource,
                Owner,
                FencingToken,
                Options.Ttl,
                publish: true).ConfigureAwait(false);
            if (!isReleased)
            {
                Telemetry.ReleaseFailed(this);
            }
        }
    }
}
