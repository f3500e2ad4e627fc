using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Acquires, renews and releases leases of one kind. Safe for concurrent use.</summary>
/// <remarks>
/// If a lease is held, the caller joins a queue in Redis and waits for a message that hands the lease to it. If the
/// message is lost, the caller tries again when the current lease expires.
/// <para>
/// Two shortcuts save a round trip. First, a waiter gets its fencing token when it joins the queue. It can therefore
/// use the lease as soon as the message arrives, and confirm it in the background. Second, if the next waiter is in the
/// same process, the holder hands the lease to it in memory. Both shortcuts preserve the order, because only the first
/// waiter in the queue can get the lease.
/// </para>
/// </remarks>
internal sealed class LeaseQueue : ILeaseProvider, IAsyncDisposable
{
    // After a lost message, this many waiters retry one after another. Those further back in the queue all retry at the
    // same time.
    private const int MaxStagger = 10;

    // Limits memory use during a long outage. Further leases are not released, but expire on their own.
    private const int MaxUnreleased = 1000;

    private static readonly TimeSpan s_stagger = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan s_releaseRetryInterval = TimeSpan.FromMilliseconds(100);

    // Other libraries send no message when they release a lock.
    private static readonly TimeSpan s_foreignPollInterval = TimeSpan.FromMilliseconds(100);

    // The additional time to wait for a reply. On a busy machine, even a healthy server can take more than a second to
    // reply.
    private static readonly TimeSpan s_replyTimeout = RedisPrimary.DefaultRetryTimeout;

    private readonly RedisDeployment _deployment;
    private readonly LeaseScript _script;
    private readonly TimeProvider _clock;
    private readonly LeaseTelemetry _telemetry;
    private readonly DurableWriter? _writer;
    private readonly string _id = Guid.NewGuid().ToString("N");
    private readonly ConcurrentDictionary<string, LeaseWaiter> _waiters = new(StringComparer.Ordinal);

    // Each shard has its own channel, because PUBLISH in a script counts only the subscribers on its own server.
    private readonly ConcurrentDictionary<int, LeaseChannel> _channels = new();
    private readonly ConcurrentDictionary<string, bool> _watchedHandoffs = new(StringComparer.Ordinal);
    private readonly ConcurrentQueue<(LeaseWaiter Waiter, long Since)> _unreleased = new();
    private long _lastOwner;
    private int _unreleasedCount;
    private volatile bool _disposed;

    public LeaseQueue(
        RedisDeployment deployment,
        LeaseScript script,
        TimeProvider clock,
        LeaseTelemetry telemetry,
        DurableWriter? writer = null)
    {
        _deployment = deployment;
        _script = script;
        _clock = clock;
        _telemetry = telemetry;
        _writer = writer;
    }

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
        // Copies the options, because the lease reads them for as long as it is held.
        options = options is null ? LeaseOptions.Default : options with { };
        options.Validate();
        LeaseKeys.Validate(resource, options);
        ThrowIfNoWriter(options.Durability);
        ThrowIfDisposed();
        if (!LeaseTelemetry.IsEnabled)
        {
            return AcquireAsync(resource, options, obstacle, activity: null, cancellationToken);
        }

        return _telemetry.AcquireAsync(
            resource,
            _clock,
            activity => AcquireAsync(resource, options, obstacle, activity, cancellationToken));
    }

    /// <summary>
    /// Ends all waits with an <see cref="ObjectDisposedException"/> and removes the waiters from their queues. Leases
    /// that are held remain valid.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        if (_disposed)
        {
            return;
        }

        _disposed = true;
        var closed = _waiters.Values.Where(waiter => waiter.TryClose());
        await Task.WhenAll(closed.Select(ReleaseAsync)).ConfigureAwait(false);
        foreach (var channel in _channels.Values)
        {
            await channel.DisposeAsync().ConfigureAwait(false);
        }
    }

    private void ThrowIfNoWriter(Durability durability)
    {
        if (durability != Durability.Memory && _writer is null)
        {
            throw new ArgumentException(
                $"{nameof(LeaseOptions)}.{nameof(LeaseOptions.Durability)} must be Memory for shared leases and "
                + "semaphores.");
        }
    }

    private void ThrowIfDisposed() => ObjectDisposedException.ThrowIf(_disposed, typeof(ILeaseProvider));

    private async Task<ILease?> AcquireAsync(
        string resource,
        LeaseOptions options,
        StrongBox<string?>? obstacle,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        var start = _clock.GetTimestamp();
        var keys = _script.KeysOf(resource, options);
        var primary = _deployment.PrimaryOf(keys[0]);
        var connection = Connect(primary);
        var channel = ChannelAt(Math.Max(0, primary.Index));
        var waiter = new LeaseWaiter(resource, keys, NewOwner(primary, options), options);

        // Register the waiter before the first attempt, because the message can arrive before the reply. Keep it
        // registered until the lease is released: if a message names an unknown owner, this provider releases the
        // lease.
        _waiters[waiter.Owner] = waiter;
        try
        {
            var mayWait = options.Wait > TimeSpan.Zero;

            // The first attempt joins the queue only if the subscription already exists. A process without contention
            // never needs one.
            var enqueue = mayWait && channel.IsListening(connection);

            // The Redis client times out after this time anyway, so a longer timeout needs no timer of its own.
            var clientTimeout = RedisPrimary.DefaultRetryTimeout
                + TimeSpan.FromMilliseconds(connection.TimeoutMilliseconds);
            var timeout = options.Wait + s_replyTimeout;
            var attemptTimeout = timeout < clientTimeout ? timeout : Timeout.InfiniteTimeSpan;
            var reply = await AttemptAsync(waiter, enqueue, attemptTimeout, cancellationToken).ConfigureAwait(false);
            if (reply.FencingToken is null)
            {
                if (!mayWait)
                {
                    _waiters.TryRemove(waiter.Owner, out _);
                    obstacle?.Value = waiter.Obstacle;
                    return null;
                }

                if (!enqueue)
                {
                    // Subscribe before joining the queue. Otherwise, the message that hands the lease to this call
                    // could be missed.
                    var remaining = timeout - _clock.GetElapsedTime(start);
                    await ListenAsync(channel, connection, remaining, cancellationToken).ConfigureAwait(false);
                }

                AcquireReply? queued = enqueue ? reply : null;
                if (!await WaitAsync(waiter, queued, start, activity, cancellationToken).ConfigureAwait(false))
                {
                    obstacle?.Value = waiter.Obstacle;
                    return null;
                }
            }

            if (options.Durability != Durability.Memory)
            {
                await ReplicateAsync(waiter, cancellationToken).ConfigureAwait(false);
            }

            if (waiter.Lease!.IsHeld)
            {
                return new LeaseHandle(waiter.Lease);
            }
        }
        catch
        {
            if (waiter.TryClose())
            {
                _ = ReleaseAsync(waiter);
            }
            else
            {
                _ = waiter.Lease!.DisposeAsync().AsTask();
            }

            throw;
        }

        // The lease was lost before the caller got it, so try again in the time that is left.
        _ = waiter.Lease.DisposeAsync().AsTask();
        var timeLeft = options.Wait - _clock.GetElapsedTime(start);
        if (timeLeft <= TimeSpan.Zero)
        {
            obstacle?.Value = LeaseNotAcquiredException.LostOnArrival;
            return null;
        }

        var again = options with { WaitTimeout = timeLeft };
        return await AcquireAsync(resource, again, obstacle, activity, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Waits in the queue until the waiter gets its lease.</summary>
    /// <param name="waiter">The waiter.</param>
    /// <param name="queued">
    /// The reply to the attempt that joined the queue; null if the waiter has not joined it yet.
    /// </param>
    /// <param name="start">The time at which the call started.</param>
    /// <param name="activity">The span of the call.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>true if the waiter got its lease; false if <see cref="LeaseOptions.WaitTimeout"/> expired.</returns>
    private async Task<bool> WaitAsync(
        LeaseWaiter waiter,
        AcquireReply? queued,
        long start,
        Activity? activity,
        CancellationToken cancellationToken)
    {
        var options = waiter.Options;
        var isWaiting = false;
        try
        {
            var isResynchronising = false;
            while (queued is not null || waiter.TryBeginAttempt(out isResynchronising))
            {
                // The provider may have been disposed just before this call was registered.
                ThrowIfDisposed();
                TimeSpan sleep;
                try
                {
                    var timeout = ClampToTimer(Remaining()) + s_replyTimeout;
                    var reply = queued
                        ?? await AttemptAsync(waiter, enqueue: true, timeout, cancellationToken).ConfigureAwait(false);
                    queued = null;
                    if (reply.FencingToken is not null)
                    {
                        activity?.SetTag("redis.lock.handed_over", reply.WasHandedOff);
                        return true;
                    }

                    if (!isWaiting)
                    {
                        isWaiting = true;
                        _telemetry.WaitStarted(waiter.Resource, activity, reply.QueuePosition);
                    }
                    else if (reply.WasQueued && !isResynchronising)
                    {
                        // This call lost its position in the queue, because of a failover or because it confirmed a
                        // hand-off too late. Other waiters in this process may have lost theirs too.
                        Resynchronise(waiter.Resource);
                    }

                    sleep = RetryDelayOf(reply, options);
                }
                catch (RedisOutcomeUnknownException e)
                    when (isWaiting && e.InnerException is TimeoutException && Remaining() <= TimeSpan.Zero)
                {
                    if (!waiter.TryClose())
                    {
                        // The lease arrived at the last moment.
                        continue;
                    }

                    _ = ReleaseAsync(waiter);
                    return false;
                }
                catch (Exception e) when (isWaiting && IsWorthRetrying(e) && Remaining() > TimeSpan.Zero)
                {
                    // Redis is unavailable, for example during a failover. The next attempt uses the same owner id, so
                    // it finds any lease or queue position that this attempt obtained. The channel wakes this call when
                    // the connection is restored.
                    _telemetry.Logger.LogDebug(
                        e,
                        "An attempt to acquire the lease {Resource} failed and will be retried.",
                        waiter.Resource);
                    sleep = options.HandoffTimeout;
                }

                var remaining = Remaining();
                if (remaining > TimeSpan.Zero)
                {
                    await waiter.WaitAsync(Min(sleep, remaining), _clock, cancellationToken).ConfigureAwait(false);
                }

                if (Remaining() <= TimeSpan.Zero && !waiter.IsWoken && waiter.TryClose())
                {
                    // If Redis does not respond, the caller should not have to wait much longer than its timeout.
                    await ReleaseAsync(waiter).WaitAsync(s_replyTimeout, _clock, CancellationToken.None)
                        .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                    return false;
                }
            }

            activity?.SetTag("redis.lock.handed_over", true);
            ObjectDisposedException.ThrowIf(waiter.Lease is null, typeof(ILeaseProvider));
            return true;
        }
        finally
        {
            if (isWaiting)
            {
                _telemetry.WaitEnded(waiter.Resource);
            }
        }

        TimeSpan Remaining() => options.Wait - _clock.GetElapsedTime(start);
    }

    /// <summary>Returns the time after which a waiter tries again, in case the hand-off message is lost.</summary>
    private TimeSpan RetryDelayOf(AcquireReply reply, LeaseOptions options)
    {
        // Wait no longer than this call's own TTL, because the next holder's lease may be shorter.
        var maxDelay = IsForeign(reply.Holder, options) ? s_foreignPollInterval : options.Ttl;

        // Waiters at the back can try later: any attempt makes Redis hand a free lease to the first waiter.
        var stagger = s_stagger * Math.Min(reply.QueuePosition, MaxStagger);
        return Min(reply.ExpiresIn, maxDelay) + stagger;
    }

    /// <summary>
    /// Sends one request for the lease. If Redis grants the lease, <see cref="LeaseWaiter.Lease"/> is set when this
    /// method returns.
    /// </summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<AcquireReply> AttemptAsync(
        LeaseWaiter waiter,
        bool enqueue,
        TimeSpan timeout,
        CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();

        // Read the clock before sending the request, because Redis starts the TTL later.
        var sentAt = _clock.GetTimestamp();
        var call = _script.RunAsync("acquire", waiter, enqueue);
        RedisResult result;
        if (cancellationToken.CanBeCanceled || timeout != Timeout.InfiniteTimeSpan)
        {
            var attempt = call.AsTask();
            waiter.Attempt = attempt;
            try
            {
                result = await attempt.WaitAsync(timeout, _clock, cancellationToken).ConfigureAwait(false);
            }
            catch (TimeoutException e) when (e is not RedisTimeoutException)
            {
                throw new RedisOutcomeUnknownException(e);
            }
        }
        else
        {
            result = await call.ConfigureAwait(false);
        }

        var reply = AcquireReply.Read(result);
        if (reply.FencingToken is { } token)
        {
            OnGranted(waiter, reply, token, sentAt);
        }
        else
        {
            OnRefused(waiter, reply, sentAt);
        }

        return reply;
    }

    private void OnGranted(LeaseWaiter waiter, AcquireReply reply, long token, long sentAt)
    {
        var validUntil = Lease.ValidUntil(_clock, sentAt, waiter.Options.Ttl);
        var lease = new QueuedLease(this, waiter, token, validUntil) { Permit = reply.Permit };

        // The waiter can only have been closed by DisposeAsync, which then also releases the lease.
        ObjectDisposedException.ThrowIf(!waiter.TryAccept(lease), typeof(ILeaseProvider));
        OnConfirmed(waiter, reply.Next);
        lease.Start();
        if (reply.WasHandedOff)
        {
            _telemetry.HandedOff(isLocal: false);
        }
    }

    private void OnRefused(LeaseWaiter waiter, AcquireReply reply, long sentAt)
    {
        waiter.Obstacle = ExplainRefusal(reply);
        if (reply.QueuePosition < 0)
        {
            return;
        }

        waiter.OnQueued(reply.QueueToken, sentAt);
        if (reply.QueuePosition == 0 && Find(reply.Holder) is { Lease: not null } holder)
        {
            holder.Successor = waiter;
        }
    }

    private string? ExplainRefusal(AcquireReply reply)
    {
        if (reply.NeverExpires)
        {
            return "Its key never expires, so it probably contains other data. Choose another name for the lease.";
        }

        if (reply.Holder is not null && reply.Holder.StartsWith(_id[..30], StringComparison.Ordinal))
        {
            return "This process holds it. If the caller already has the lease, it must not acquire it again, "
                + "because leases are not reentrant.";
        }

        return null;
    }

    /// <summary>
    /// Renews the lease, and waits until replicas have received the renewal. Because replicas receive writes in order,
    /// they then also have the lease.
    /// </summary>
    /// <exception cref="LeaseLostException">The lease was lost before the replicas acknowledged it.</exception>
    /// <exception cref="NotDurableException">Too few replicas acknowledged the lease in time.</exception>
    private async Task ReplicateAsync(LeaseWaiter waiter, CancellationToken cancellationToken)
    {
        var lease = waiter.Lease!;
        var sentAt = _clock.GetTimestamp();
        var arguments = _script.Arguments("renew", waiter);
        var reply = await _writer!
            .EvaluateAsync(_script.Script, waiter.Keys, arguments, waiter.Options.Durability, cancellationToken)
            .ConfigureAwait(false);
        if (!OnRenewed(waiter, reply))
        {
            lease.Lose();
            throw new LeaseLostException(lease.Resource);
        }

        lease.ExtendTo(Lease.ValidUntil(_clock, sentAt, waiter.Options.Ttl));
    }

    /// <summary>
    /// Handles a message that hands a lease to an owner of this provider. The owner must confirm the lease in time.
    /// </summary>
    private void OnHandedOff(string resource, string owner, long fencingToken, TimeSpan handoffTimeout)
    {
        if (Find(owner) is not { } waiter)
        {
            // The call was cancelled. Release the lease, so that the next waiter gets it immediately.
            var byKey = new LeaseOptions { UseNameAsKey = true };
            var cancelled = new LeaseWaiter(resource, _script.KeysOf(resource, byKey), owner, byKey);
            _ = Background.Start(() => ReleaseAsync(cancelled));
        }
        else if (waiter.TryHandOff(fencingToken, Create))
        {
            _telemetry.HandedOff(isLocal: false);
            waiter.Lease!.RenewNow();
        }
        else
        {
            waiter.Wake();
        }

        Lease? Create(long queuedAt)
        {
            // The exact time of the hand-off is unknown, but it was after the waiter joined the queue. It is therefore
            // safe to measure the timeout from that earlier time.
            var now = _clock.GetTimestamp();
            var until = Math.Min(
                Lease.ValidUntil(_clock, queuedAt, handoffTimeout),
                Lease.ValidUntil(_clock, now, waiter.Options.Ttl));

            // If little time is left, the waiter must confirm the lease before using it.
            if (until <= now || _clock.GetElapsedTime(now, until) <= handoffTimeout / 2)
            {
                return null;
            }

            return new QueuedLease(this, waiter, fencingToken, until);
        }
    }

    /// <summary>
    /// Hands the lease to the next waiter in memory, without a round trip, if that waiter is in this process.
    /// </summary>
    /// <remarks>
    /// Redis still regards the old owner as the holder until the new owner has confirmed the lease. The new owner must
    /// therefore not rely on the lease for longer than the old owner could. The old owner also stays registered until
    /// then. Otherwise, a late message for it would make this provider release the lease that the new owner uses.
    /// </remarks>
    private bool TryHandOffLocally(LeaseWaiter waiter, QueuedLease lease)
    {
        // Redis would still accept an unanswered write of the old owner, although the new owner has already begun its
        // work.
        if (waiter is not { IsConfirmed: true, Successor: { } successor } || lease.HasUnansweredWrites)
        {
            return false;
        }

        var token = successor.QueueToken;
        var remaining = lease.Remaining;

        // If the lease is about to expire, its renewal is late and something is wrong. In that case, let Redis hand off
        // the lease.
        if (token <= lease.FencingToken || remaining < waiter.Options.Ttl / 2 || !successor.TryHandOff(token, Create))
        {
            return false;
        }

        _telemetry.HandedOff(isLocal: true);
        successor.Lease!.RenewNow();
        return true;

        Lease Create(long queuedAt)
        {
            successor.Predecessor = waiter.Owner;
            var now = _clock.GetTimestamp();
            var formerUntil = now + (long)(remaining.TotalSeconds * _clock.TimestampFrequency);
            var ownUntil = Lease.ValidUntil(_clock, now, successor.Options.Ttl);
            return new QueuedLease(this, successor, token, Math.Min(formerUntil, ownUntil));
        }
    }

    /// <returns>true if the lease was renewed; false if it was lost.</returns>
    private bool OnRenewed(LeaseWaiter waiter, RedisResult reply)
    {
        if (reply.Resp2Type == ResultType.Integer)
        {
            return false;
        }

        OnConfirmed(waiter, (string?)reply);
        return true;
    }

    private void OnConfirmed(LeaseWaiter waiter, string? next)
    {
        waiter.Successor = Find(next);
        UnregisterPredecessor(waiter);
        waiter.Predecessor = null;
        waiter.IsConfirmed = true;
    }

    private void UnregisterPredecessor(LeaseWaiter waiter)
    {
        if (waiter.Predecessor is { } predecessor)
        {
            _waiters.TryRemove(predecessor, out _);
        }
    }

    /// <summary>
    /// Releases a lease, or removes a waiter from the queue. Never throws: if Redis is unavailable, the release is
    /// retried in the background.
    /// </summary>
    private async Task ReleaseAsync(LeaseWaiter waiter)
    {
        var isReleased = await TryReleaseAsync(waiter).ConfigureAwait(false);
        _waiters.TryRemove(waiter.Owner, out _);
        UnregisterPredecessor(waiter);
        if (isReleased)
        {
            return;
        }

        if (waiter.Lease is { } lease)
        {
            _telemetry.ReleaseFailed(lease);
        }

        if (_unreleased.Count < MaxUnreleased)
        {
            _unreleased.Enqueue((waiter, _clock.GetTimestamp()));
            if (Interlocked.Increment(ref _unreleasedCount) == 1)
            {
                _ = Background.Start(RetryReleasesAsync);
            }
        }
    }

    /// <summary>Retries failed releases in turn, until each one succeeds or its lease has expired.</summary>
    private async Task RetryReleasesAsync()
    {
        do
        {
            _unreleased.TryDequeue(out var next);
            while (_clock.GetElapsedTime(next.Since) < next.Waiter.Options.Ttl
                && !await TryReleaseAsync(next.Waiter).ConfigureAwait(false))
            {
                await Task.Delay(s_releaseRetryInterval, _clock).ConfigureAwait(false);

                // Continue with another lease, because its server may be available.
                _unreleased.Enqueue(next);
                _unreleased.TryDequeue(out next);
            }
        }
        while (Interlocked.Decrement(ref _unreleasedCount) > 0);
    }

    private async Task<bool> TryReleaseAsync(LeaseWaiter waiter)
    {
        try
        {
            if (waiter.Attempt is { IsCompleted: false } attempt)
            {
                // The client may still retry this attempt. If the attempt acquired the lease after the release, nobody
                // would use the lease.
                await attempt.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            var reply = await _script.RunAsync("release", waiter).ConfigureAwait(false);
            if (reply.Resp2Type != ResultType.Integer && reply.Length > 0)
            {
                // The reply names the next owners. For owners in this process, use the reply instead of the message,
                // because messages can be lost.
                for (var i = 0; i < reply.Length; i += 2)
                {
                    var owner = (string)reply[i]!;
                    if (Find(owner) is not null)
                    {
                        OnHandedOff(waiter.Resource, owner, (long)reply[i + 1], waiter.Options.HandoffTimeout);
                    }
                }

                _ = Background.Start(() => WatchHandoffAsync(waiter));
            }

            return true;
        }
        catch (Exception e)
        {
            _telemetry.Logger.LogDebug(
                e,
                "{Owner} could not release the lease {Resource}.",
                waiter.Owner,
                waiter.Resource);
            return e is ObjectDisposedException;
        }
    }

    /// <summary>
    /// Checks whether the next waiter confirms the lease in time. If it does not, Redis hands the lease to the waiter
    /// behind it. Without this check, the other waiters would not try again until the previous lease was due to expire.
    /// </summary>
    private async Task WatchHandoffAsync(LeaseWaiter formerHolder)
    {
        var delay = formerHolder.Options.HandoffTimeout;

        // A check that is already scheduled also covers this hand-off.
        while (delay > TimeSpan.Zero && _watchedHandoffs.TryAdd(formerHolder.Resource, true))
        {
            try
            {
                await Task.Delay(delay + TimeSpan.FromMilliseconds(1), _clock).ConfigureAwait(false);
                _watchedHandoffs.TryRemove(formerHolder.Resource, out _);
                var reply = await _script.RunAsync("reassign", formerHolder).ConfigureAwait(false);
                delay = TimeSpan.FromMilliseconds((long)reply);
            }
            catch (Exception e)
            {
                _telemetry.Logger.LogDebug(
                    e,
                    "Could not check whether a waiter confirmed the lease {Resource}.",
                    formerHolder.Resource);
                return;
            }
        }
    }

    /// <summary>Makes waiters check whether they are still in the queue.</summary>
    /// <param name="resource">The name of the lease; null for all leases.</param>
    private void Resynchronise(string? resource)
    {
        foreach (var (_, waiter) in _waiters)
        {
            if (resource is null || waiter.Resource == resource)
            {
                waiter.Wake(resynchronise: true);
            }
        }
    }

    /// <summary>
    /// Returns true if the holder does not come from <see cref="NewOwner"/>, and so belongs to another library.
    /// </summary>
    private bool IsForeign(string? holder, LeaseOptions options)
    {
        if (!options.UseNameAsKey || !_script.IsExclusive)
        {
            return false;
        }

        var isOwnerId = holder is { Length: > 33 }
            && holder[32] == '.'
            && Guid.TryParseExact(holder.AsSpan(0, 32), "N", out _);
        return !isOwnerId;
    }

    private LeaseWaiter? Find(string? owner) => owner is null ? null : _waiters.GetValueOrDefault(owner);

    /// <summary>Returns a unique owner id for a call.</summary>
    /// <remarks>
    /// Scripts parse this id. The first 32 characters identify the provider. If all of the owner's writes have a
    /// fencing token, <c>!</c> and the region follow. If the provider uses a channel prefix, <c>@</c> and the prefix in
    /// hexadecimal follow.
    /// </remarks>
    private string NewOwner(RedisPrimary primary, LeaseOptions options)
    {
        var owner = $"{ProviderIdAt(Math.Max(0, primary.Index))}.{Interlocked.Increment(ref _lastOwner):x}";
        if (options.OnlyFencedWrites && primary.Guard is { } guard)
        {
            owner += $"!{guard.OwnerTag}";
        }

        var prefix = _deployment.ChannelPrefix;
        if (prefix.Length > 0)
        {
            owner += $"@{Convert.ToHexStringLower(Encoding.UTF8.GetBytes(prefix))}";
        }

        return owner;
    }

    /// <summary>
    /// Returns the first 32 characters of the owner ids for a shard, which are also part of the channel name.
    /// </summary>
    /// <remarks>
    /// Each shard needs its own channel, because the nodes of a cluster forward messages to each other. With a shared
    /// channel, each message would arrive once per shard.
    /// </remarks>
    private string ProviderIdAt(int shard)
        => shard == 0 ? _id : string.Create(CultureInfo.InvariantCulture, $"{_id.AsSpan(0, 30)}{shard & 0xff:x2}");

    private LeaseChannel ChannelAt(int shard)
        => _channels.GetOrAdd(shard, static (index, queue) => queue.CreateChannel(index), this);

    private LeaseChannel CreateChannel(int shard)
        => new(_deployment, ProviderIdAt(shard), OnHandedOff, () => Resynchronise(resource: null), _telemetry.Logger);

    /// <summary>Returns true if a waiter keeps waiting after a failed attempt.</summary>
    private static bool IsWorthRetrying(Exception failure)
    {
        if (failure is CoordinationException)
        {
            return RedisFailure.Of(failure) != RedisFailureKind.Final;
        }

        return failure is RedisException or RedisCommandException or TimeoutException;
    }

    /// <exception cref="RedisUnavailableException">The server did not confirm the subscription.</exception>
    private async Task ListenAsync(
        LeaseChannel channel,
        IConnectionMultiplexer connection,
        TimeSpan timeout,
        CancellationToken cancellationToken)
    {
        try
        {
            await channel.ListenAsync(connection).WaitAsync(ClampToTimer(timeout), _clock, cancellationToken)
                .ConfigureAwait(false);
        }
        catch (TimeoutException e) when (e is not RedisTimeoutException)
        {
            throw new RedisUnavailableException(e);
        }
    }

    /// <exception cref="RedisUnavailableException">This process has not been able to connect to Redis yet.</exception>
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

    /// <summary>Limits a time to the range that timers accept. No attempt takes longer than a day.</summary>
    private static TimeSpan ClampToTimer(TimeSpan time)
        => time > TimeSpan.Zero ? Min(time, TimeSpan.FromDays(1)) : TimeSpan.Zero;

    private static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;

    internal sealed class QueuedLease(LeaseQueue queue, LeaseWaiter waiter, long fencingToken, long validUntil)
        : Lease(waiter.Resource, waiter.Owner, fencingToken, validUntil, waiter.Options, queue._clock, queue._telemetry)
    {
        private int _unansweredWrites;

        internal LeaseWaiter Waiter => waiter;

        public string Key => waiter.Keys[0]!;

        public override string Family => queue._script.Family;

        public bool HasUnansweredWrites => Interlocked.CompareExchange(ref _unansweredWrites, 0, 0) > 0;

        /// <summary>
        /// Returns the lease behind a handle if a script on <paramref name="deployment"/> can check it with
        /// <c>is-holder.lua</c>; otherwise, null.
        /// </summary>
        public static QueuedLease? Of(ILease handle, RedisDeployment deployment)
            => handle is ILeaseHandle { Lease: QueuedLease lease } && lease.IsExclusiveOn(deployment) ? lease : null;

        /// <summary>
        /// Registers a write under this lease. Call <see cref="EndWrite"/> only when the write can no longer reach
        /// Redis.
        /// </summary>
        /// <returns>
        /// The holder, in the format of <c>is-holder.lua</c>; null if the lease was lost or released.
        /// </returns>
        public string? TryBeginWrite()
        {
            // Count first. Otherwise, another thread could hand off the lease between the check and the count.
            Interlocked.Increment(ref _unansweredWrites);
            return IsHeld ? LeaseScript.HolderOf(waiter) : null;
        }

        public void EndWrite() => Interlocked.Decrement(ref _unansweredWrites);

        protected override async Task<bool> RenewAsync()
        {
            var reply = await queue._script.RunAsync("renew", waiter).ConfigureAwait(false);
            return queue.OnRenewed(waiter, reply);
        }

        protected override Task ReleaseAsync()
            => queue.TryHandOffLocally(waiter, this) ? Task.CompletedTask : queue.ReleaseAsync(waiter);

        private bool IsExclusiveOn(RedisDeployment deployment)
            => queue._script.IsExclusive && queue._deployment == deployment;
    }
}
