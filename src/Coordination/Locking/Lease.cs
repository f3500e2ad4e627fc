using System.Diagnostics;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>An acquired lease. It renews itself in the background and detects when it is lost.</summary>
/// <remarks>
/// Derived classes implement renewal and release for each kind of lease. Callers receive a <see cref="LeaseHandle"/>
/// instead of this object.
/// </remarks>
internal abstract class Lease : IAsyncDisposable
{
    private static readonly TimeSpan s_maxRetryInterval = TimeSpan.FromMilliseconds(50);

    private readonly Activity? _activity = Activity.Current;
    private readonly Lock _lock = new();
    private readonly long _acquiredAt;

    // Fires when the next renewal is due or, during a renewal, when the lease expires. Most leases are released before
    // the first renewal, and stopping a timer is cheaper than stopping a loop.
    private readonly ITimer _timer;

    private CancellationSignal? _lost;
    private bool _mustRenew = true;
    private bool _isRenewing;
    private long _validUntil;
    private volatile State _state;
    private volatile bool _isAbandoned;

    // sentAt is the timestamp of the request that acquired the lease.
    protected Lease(LeaseWaiter waiter, long sentAt, TimeProvider clock, LeaseTelemetry telemetry)
    {
        Waiter = waiter;
        Clock = clock;
        Telemetry = telemetry;
        _validUntil = ValidUntil(clock, sentAt, Options.Ttl);
        _acquiredAt = clock.GetTimestamp();
        _timer = Background.Start(() => DeadlineClock.For(clock).CreateTimer(
            static lease => ((Lease)lease!).OnTimer(),
            this,
            Timeout.InfiniteTimeSpan,
            Timeout.InfiniteTimeSpan));
    }

    private enum State
    {
        Held,
        Lost,
        Released,
    }

    public string Resource => Waiter.Resource;

    public long FencingToken => Waiter.FencingToken;

    public int Permit { get; init; }

    /// <summary>Gets the source of <see cref="ILease.LostToken"/>.</summary>
    public CancellationSignal Lost => LazyInitializer.EnsureInitialized(ref _lost, static () => new CancellationSignal());

    public bool IsHeld => _state == State.Held && Remaining > TimeSpan.Zero;

    public TimeSpan Remaining => Clock.GetElapsedTime(Clock.GetTimestamp(), Volatile.Read(ref _validUntil));

    /// <summary>Gets the call that acquired the lease.</summary>
    public LeaseWaiter Waiter { get; }

    /// <inheritdoc cref="ILeaseHandle.Family"/>
    public abstract string Family { get; }

    protected LeaseOptions Options => Waiter.Options;

    protected TimeProvider Clock { get; }

    protected LeaseTelemetry Telemetry { get; }

    /// <summary>
    /// Returns the timestamp until which a lease that was requested at <paramref name="sentAt"/> is valid. The safety
    /// margin for clock drift is 1% of the TTL plus 2 ms, as the Redis documentation recommends for Redlock.
    /// </summary>
    public static long ValidUntil(TimeProvider clock, long sentAt, TimeSpan ttl)
    {
        var safeTtl = (ttl * 0.99) - TimeSpan.FromMilliseconds(2);
        return sentAt + (long)(safeTtl.TotalSeconds * clock.TimestampFrequency);
    }

    public LeaseLostException ReportFenceRejection()
    {
        Telemetry.FenceRejection(this);
        return new LeaseLostException(Resource);
    }

    /// <summary>
    /// Releases the lease. Does not throw if Redis is unavailable; the lease then expires on its own.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        lock (_lock)
        {
            if (_state == State.Released)
            {
                return;
            }

            _state = State.Released;
        }

        // A renewal may still be running. This is harmless, because Redis does not renew a released lease.
        _timer.Dispose();
        OnEnded();
        var releasing = ReleaseAsync();
        Telemetry.Held(Clock.GetElapsedTime(_acquiredAt));
        if (!await releasing.ConfigureAwait(false))
        {
            Telemetry.ReleaseFailed(this);
        }
    }

    /// <summary>Starts the timer for the next renewal or, if there is none, for the expiry.</summary>
    public void Start() => ExtendTo(validUntil: 0);

    /// <summary>
    /// Stops renewing a lease whose handle was garbage-collected before the caller disposed it. The lease is left to
    /// expire instead of being released, because the caller's work may still be running.
    /// </summary>
    public void Abandon() => _isAbandoned = true;

    /// <summary>Starts the next renewal at once, unless one is running.</summary>
    public void RenewNow()
    {
        lock (_lock)
        {
            if (_state == State.Held)
            {
                SetTimer(TimeSpan.Zero);
            }
        }
    }

    /// <summary>Extends the time for which the holder can rely on the lease.</summary>
    /// <param name="validUntil">The new expiry time. It is ignored if it is earlier than the current one.</param>
    public void ExtendTo(long validUntil)
    {
        lock (_lock)
        {
            if (_state == State.Held)
            {
                Volatile.Write(ref _validUntil, Math.Max(validUntil, _validUntil));
                SetTimer(UntilNextRenewal());
            }
        }
    }

    /// <summary>Marks the lease as lost after it has expired or another client has acquired it.</summary>
    public void Lose()
    {
        lock (_lock)
        {
            if (_state != State.Held)
            {
                return;
            }

            _state = State.Lost;
            Volatile.Write(ref _validUntil, Math.Min(_validUntil, Clock.GetTimestamp()));
        }

        // The holder's callbacks run on other threads, so that an exception in one of them cannot prevent the release
        // of the lease.
        _ = Lost.CancelAsync();
        OnEnded();

        // This comes last, because a logger or a listener can block.
        if (!_isAbandoned)
        {
            DeadlineClock.RunElsewhere(() => Telemetry.Lost(this));
        }
    }

    /// <summary>Resets the TTL of the lease in Redis.</summary>
    /// <returns>
    /// true if the lease was renewed; false if another client holds it. If this method throws, the renewal is retried.
    /// </returns>
    protected abstract Task<bool> RenewAsync();

    /// <summary>
    /// Releases the lease in Redis. Must not throw; if the release fails, the lease expires on its own.
    /// </summary>
    /// <returns>true if Redis has replied; otherwise, false.</returns>
    protected abstract Task<bool> ReleaseAsync();

    /// <summary>Called when the lease is lost, and when it is released. Must not block.</summary>
    protected virtual void OnEnded()
    {
    }

    private void OnTimer()
    {
        if (_isAbandoned && _mustRenew)
        {
            DeadlineClock.RunElsewhere(() => Telemetry.Abandoned(this));
            _mustRenew = false;
        }

        if (Remaining <= TimeSpan.Zero)
        {
            Lose();
            if (_isAbandoned)
            {
                DeadlineClock.RunElsewhere(() => _ = DisposeAsync().AsTask());
            }
        }
        else if (_mustRenew && TryBeginRenewal())
        {
            DeadlineClock.RunElsewhere(() => _ = RenewOnceAsync());
        }
        else
        {
            // The timer fired too early, or the lease is no longer renewed.
            Start();
        }
    }

    private bool TryBeginRenewal()
    {
        lock (_lock)
        {
            if (_state != State.Held || _isRenewing)
            {
                return false;
            }

            _isRenewing = true;
            SetTimer(Remaining);
            return true;
        }
    }

    private async Task RenewOnceAsync()
    {
        if (_state != State.Held)
        {
            // The lease ended while this call was waiting for a thread. A renewal would only delay the next holder.
            return;
        }

        // Read the clock before sending the request. Redis starts the TTL later, so the holder never considers the
        // lease valid for too long.
        var sentAt = Clock.GetTimestamp();
        var retryAfter = TimeSpan.Zero;
        try
        {
            if (!await RenewAsync().ConfigureAwait(false))
            {
                Lose();
                return;
            }
        }
        catch (Exception)
        {
            _activity?.AddEvent(new ActivityEvent("lease.renewal_failed"));
            retryAfter = Min(s_maxRetryInterval, Options.Ttl / 10);
        }

        lock (_lock)
        {
            _isRenewing = false;
            if (retryAfter > TimeSpan.Zero)
            {
                if (_state == State.Held)
                {
                    SetTimer(Min(retryAfter, Remaining));
                }

                return;
            }
        }

        ExtendTo(ValidUntil(Clock, sentAt, Options.Ttl));
    }

    private TimeSpan UntilNextRenewal()
    {
        if (!_mustRenew || _isRenewing)
        {
            return Remaining;
        }

        // A slow reply uses up a part of the TTL. After the full interval, the lease could already have expired.
        var untilHalfIsLeft = Remaining - (Options.Ttl / 2);
        return Min(Options.Ttl / 3, untilHalfIsLeft);
    }

    private void SetTimer(TimeSpan time) => _timer.Change(RoundUp(time), Timeout.InfiniteTimeSpan);

    // Timers have a resolution of one millisecond. Without rounding up, the timer would fire too early.
    private static TimeSpan RoundUp(TimeSpan time)
        => TimeSpan.FromMilliseconds(Math.Max(0, Math.Ceiling(time.TotalMilliseconds)));

    private static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;
}
