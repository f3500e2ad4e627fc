using System.Diagnostics;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Acquires leases of one kind, in order of arrival. Safe for concurrent use.</summary>
/// <remarks>
/// A caller holds a lease only after Redis has granted its own request. If the lease is held, the caller joins a queue
/// in Redis. It tries again when a message wakes it or, if the message is lost, when the current lease expires.
/// </remarks>
internal sealed class LeaseQueue(LeaseScript script, TimeProvider clock, LeaseTelemetry telemetry) : ILeaseProvider, IAsyncDisposable
{
    // After a lost message, this many waiters retry one after another. Those further back in the queue all retry at the
    // same time.
    private const int MaxStagger = 10;

    private static readonly TimeSpan s_stagger = TimeSpan.FromMilliseconds(20);

    // Other libraries send no message when they release a lock.
    private static readonly TimeSpan s_foreignPollInterval = TimeSpan.FromMilliseconds(100);

    // The additional time to wait for a reply. On a busy machine, even a healthy server can take more than a second to
    // reply.
    private static readonly TimeSpan s_replyTimeout = RedisPrimary.DefaultRetryTimeout;

    private readonly LeaseWaiters _waiters = new(script.Deployment, telemetry.Logger);
    private readonly LeaseReleaser _releaser = new(script, clock, telemetry);
    private readonly HeldLeases _held = new();
    private volatile bool _disposed;

    /// <summary>Gets a task that completes when no lease is held. Read it only after <see cref="DisposeAsync"/>.</summary>
    public Task Drained { get; private set; } = Task.CompletedTask;

    public Task<ILease?> TryAcquireAsync(
        string resource,
        LeaseOptions? options = null,
        CancellationToken cancellationToken = default)
        => TryAcquireAsync(resource, options, obstacle: null, cancellationToken);

    /// <param name="resource">The name of the lease.</param>
    /// <param name="options">The options; null for the defaults.</param>
    /// <param name="obstacle">Receives the reason if the result is null and the reason is known.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <inheritdoc cref="ILeaseProvider.TryAcquireAsync"/>
    public Task<ILease?> TryAcquireAsync(
        string resource,
        LeaseOptions? options,
        StrongBox<string?>? obstacle,
        CancellationToken cancellationToken)
    {
        options = LeaseOptions.ValidCopyOf(options);
        LeaseKeys.Validate(resource, options);
        ThrowIfDisposed();
        return telemetry.AcquireAsync(
            resource,
            options,
            clock,
            activity => AcquireAsync(resource, options, obstacle, activity, cancellationToken));
    }

    /// <summary>
    /// Ends all waits with an <see cref="ObjectDisposedException"/> and removes the waiters from their queues. Leases
    /// that are held remain valid.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        _disposed = true;
        await _waiters.DisposeAsync().ConfigureAwait(false);
        Drained = _held.DrainAsync();
    }

    private async Task<ILease?> AcquireAsync(
        string resource,
        LeaseOptions options,
        StrongBox<string?>? obstacle,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        var deadline = new Deadline(clock, options.Wait);
        var keys = script.KeysOf(resource, options);
        do
        {
            cancellationToken.ThrowIfCancellationRequested();
            var primary = await script.Deployment.PrimaryOfAsync(keys, cancellationToken).ConfigureAwait(false);
            var owner = _waiters.NewOwner(primary, options);
            var waiter = new LeaseWaiter(resource, keys, owner, options, deadline);
            var lease = await WaitOrLeaveAsync(waiter, activity, cancellationToken).ConfigureAwait(false);
            if (lease is null)
            {
                obstacle?.Value = waiter.Obstacle;
                return null;
            }

            lease.Start();
            if (lease.IsHeld)
            {
                return new LeaseHandle(lease);
            }

            _ = lease.DisposeAsync().AsTask();
        }
        while (!deadline.HasPassed);

        obstacle?.Value = LeaseNotAcquiredException.LostOnArrival;
        return null;
    }

    /// <summary>Waits for the lease. A waiter that does not get it leaves nothing behind in Redis.</summary>
    private async Task<QueuedLease?> WaitOrLeaveAsync(
        LeaseWaiter waiter,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        var connection = Connect(script.Deployment.PrimaryOf(waiter.Keys));

        // Add the waiter before the first attempt, because the message can arrive before the reply.
        _waiters.Add(waiter);
        QueuedLease? lease;
        try
        {
            lease = await WaitAsync(waiter, connection, activity, cancellationToken).ConfigureAwait(false);
        }
        catch
        {
            _ = LeaveAsync(waiter);
            throw;
        }

        if (lease is not null || waiter.Options.Wait == TimeSpan.Zero)
        {
            _waiters.Remove(waiter);
            return lease;
        }

        // If Redis does not respond, the caller should not have to wait much longer than its timeout.
        var timeout = waiter.Attempt.IsCompletedSuccessfully ? s_replyTimeout : TimeSpan.Zero;
        await LeaveAsync(waiter).WaitAsync(timeout, clock, CancellationToken.None)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return null;
    }

    private async Task LeaveAsync(LeaseWaiter waiter)
    {
        await _releaser.ReleaseAsync(waiter).ConfigureAwait(false);
        _waiters.Remove(waiter);
    }

    /// <returns>The lease; null if <see cref="LeaseOptions.WaitTimeout"/> expired.</returns>
    private async Task<QueuedLease?> WaitAsync(
        LeaseWaiter waiter,
        IConnectionMultiplexer connection,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        var channel = _waiters.ChannelOf(waiter);
        var mayWait = waiter.Options.Wait > TimeSpan.Zero;

        // A waiter joins the queue only if it cannot miss its message. An instance without contention never subscribes.
        var enqueue = mayWait && channel.IsListening(connection);
        var reply = await AttemptAsync(waiter, enqueue, connection, cancellationToken).ConfigureAwait(false);
        if (reply.FencingToken is null && mayWait && !enqueue)
        {
            await ListenAsync(waiter, connection, cancellationToken).ConfigureAwait(false);
            reply = await AttemptAsync(waiter, enqueue: true, connection, cancellationToken).ConfigureAwait(false);
        }

        if (reply.FencingToken is null && mayWait)
        {
            using var wait = telemetry.CountWaiter(waiter, activity, reply.QueuePosition);
            reply = await RetryAsync(waiter, reply, connection, cancellationToken).ConfigureAwait(false);
        }

        if (reply.FencingToken is not { } token)
        {
            waiter.Obstacle = ExplainRefusal(reply);
            return null;
        }

        if (reply.WasHandedOff)
        {
            activity?.SetTag("redis.lock.handed_over", true);
        }

        waiter.FencingToken = token;
        var lease = new QueuedLease(script, _releaser, _held, waiter, reply.SentAt, clock, telemetry) { Permit = reply.Permit };
        _held.Add(lease);
        _held.Watch(connection);
        return lease;
    }

    /// <summary>Repeats the request of a queued waiter until it is granted or times out. Returns the last reply.</summary>
    private async Task<AcquireReply> RetryAsync(
        LeaseWaiter waiter,
        AcquireReply reply,
        IConnectionMultiplexer connection,
        CancellationToken cancellationToken)
    {
        var delay = RetryDelayOf(reply, waiter.Options);
        while (await waiter.WaitAsync(delay, clock, cancellationToken).ConfigureAwait(false))
        {
            try
            {
                reply = await AttemptAsync(waiter, enqueue: true, connection, cancellationToken).ConfigureAwait(false);
                if (reply.FencingToken is not null)
                {
                    break;
                }

                delay = RetryDelayOf(reply, waiter.Options);
            }
            catch (RedisOutcomeUnknownException e) when (e.InnerException is TimeoutException && waiter.Deadline.HasPassed)
            {
                break;
            }
            catch (Exception e) when (IsWorthRetrying(e) && !waiter.Deadline.HasPassed)
            {
                // Redis is unavailable. The channel wakes the waiter when the connection is restored.
                telemetry.Logger.LogDebug(
                    e,
                    "An attempt to acquire the lease {Resource} failed and will be retried.",
                    waiter.Resource);
                delay = waiter.Options.HandoffTimeout;
            }
        }

        return reply;
    }

    /// <summary>Requests the lease. A caller that may wait outlasts the few seconds in which a lost replica still counts.</summary>
    private async Task<AcquireReply> AttemptAsync(
        LeaseWaiter waiter,
        bool enqueue,
        IConnectionMultiplexer connection,
        CancellationToken cancellationToken)
    {
        var retries = new Deadline(script.Deployment.Clock, RedisPrimary.DefaultRetryTimeout);
        while (true)
        {
            waiter.BeginAttempt();
            ThrowIfDisposed();

            // Read the clock before sending the request, because Redis starts the TTL later.
            var sentAt = clock.GetTimestamp();
            var timeout = ReplyTimeoutOf(waiter, connection);
            var attempt = script.RunAsync("acquire", waiter, enqueue);
            waiter.Attempt = attempt;
            try
            {
                var reply = await attempt.WaitAsync(timeout, clock, cancellationToken).ConfigureAwait(false);
                ThrowIfDisposed();
                return AcquireReply.Read(reply) with { SentAt = sentAt };
            }
            catch (TimeoutException e) when (e is not RedisTimeoutException)
            {
                throw new RedisOutcomeUnknownException(e);
            }
            catch (NotDurableException) when (!waiter.Deadline.HasPassed && !retries.HasPassed)
            {
                // The primary has granted the lease to this owner, so the next request only renews it.
            }
        }
    }

    /// <exception cref="RedisUnavailableException">The server did not confirm the subscription.</exception>
    private async Task ListenAsync(LeaseWaiter waiter, IConnectionMultiplexer connection, CancellationToken cancellationToken)
    {
        try
        {
            var listening = _waiters.ChannelOf(waiter).ListenAsync(connection);
            await listening.WaitAsync(ReplyTimeoutOf(waiter, connection), clock, cancellationToken).ConfigureAwait(false);
        }
        catch (TimeoutException e) when (e is not RedisTimeoutException)
        {
            throw new RedisUnavailableException(e);
        }
    }

    /// <summary>Returns the time after which a waiter tries again, in case its message is lost.</summary>
    private TimeSpan RetryDelayOf(AcquireReply reply, LeaseOptions options)
    {
        var isForeign = script.IsExclusive && !LeaseWaiters.IsOwnerId(reply.Holder!);

        // Wait no longer than this call's own TTL, because the next holder's lease may be shorter.
        var maxDelay = isForeign ? s_foreignPollInterval : options.Ttl;
        var delay = reply.ExpiresIn < maxDelay ? reply.ExpiresIn : maxDelay;

        // Waiters at the back can try later: any attempt makes Redis hand a free lease to the first waiter.
        return delay + (s_stagger * Math.Min(reply.QueuePosition, MaxStagger));
    }

    private string? ExplainRefusal(AcquireReply reply)
    {
        if (reply.NeverExpires)
        {
            return "Its key never expires, so it probably contains other data. Choose another name for the lease.";
        }

        if (_waiters.IsOwn(reply.Holder!))
        {
            return "This process holds it. If the caller already has the lease, it must not acquire it again, "
                + "because leases are not reentrant.";
        }

        return null;
    }

    private void ThrowIfDisposed() => ObjectDisposedException.ThrowIf(_disposed, typeof(ILeaseProvider));

    private static TimeSpan ReplyTimeoutOf(LeaseWaiter waiter, IConnectionMultiplexer connection)
    {
        var remaining = waiter.Deadline.Remaining;
        var clientTimesOutFirst = remaining.TotalMilliseconds >= connection.TimeoutMilliseconds;
        return clientTimesOutFirst ? Timeout.InfiniteTimeSpan : remaining + s_replyTimeout;
    }

    /// <summary>Returns true if a waiter keeps waiting after a failed attempt.</summary>
    private static bool IsWorthRetrying(Exception failure)
    {
        if (failure is CoordinationException)
        {
            return RedisFailure.Of(failure) != RedisFailureKind.Final;
        }

        return failure is RedisException or RedisCommandException or TimeoutException;
    }

    /// <exception cref="RedisUnavailableException">This instance has not been able to connect to Redis yet.</exception>
    private static IConnectionMultiplexer Connect(RedisPrimary primary)
    {
        try
        {
            return primary.Connection;
        }
        catch (RedisConnectionException e)
        {
            throw new RedisUnavailableException(e);
        }
    }
}
