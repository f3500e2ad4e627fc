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
    private CancellationTokenSource? _lost;
    private bool _mustRenew;
    private bool _isRenewing;
    private long _validUntil;
    private volatile State _state;
    private volatile bool _isAbandoned;

    // validUntil is a timestamp in the units of clock.GetTimestamp(). The timer starts with Start or RenewNow, because a
    // renewal that is already due must not run before the caller has stored the lease.
    protected Lease(
        string resource,
        string owner,
        long fencingToken,
        long validUntil,
        LeaseOptions options,
        TimeProvider clock,
        LeaseTelemetry telemetry)
    {
        Resource = resource;
        Owner = owner;
        FencingToken = fencingToken;
        Options = options;
        Clock = clock;
        Telemetry = telemetry;
        _mustRenew = options.AutoRenew;
        _validUntil = validUntil;
        _acquiredAt = clock.GetTimestamp();
        _timer = Background.Start(() => clock.CreateTimer(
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

    public string Resource { get; }

    public long FencingToken { get; }

    public int Permit { get; init; }

    public CancellationToken LostToken
    {
        get
        {
            lock (_lock)
            {
                // Created on demand, because most holders never use it. Never disposed, because callers may keep using
                // its token.
                if (_lost is null)
                {
                    _lost = new CancellationTokenSource();
                    if (_state == State.Lost)
                    {
                        _lost.Cancel();
                    }
                }

                return _lost.Token;
            }
        }
    }

    public bool IsHeld => _state == State.Held && Remaining > TimeSpan.Zero;

    public TimeSpan Remaining
    {
        get
        {
            var now = Clock.GetTimestamp();
            var until = Volatile.Read(ref _validUntil);
            return until >= now ? Clock.GetElapsedTime(now, until) : -Clock.GetElapsedTime(until, now);
        }
    }

    /// <summary>Gets the id that identifies the holder in Redis.</summary>
    public string Owner { get; }

    /// <inheritdoc cref="ILeaseHandle.Family"/>
    public abstract string Family { get; }

    protected LeaseOptions Options { get; }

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
    public ValueTask DisposeAsync()
    {
        lock (_lock)
        {
            if (_state == State.Released)
            {
                return ValueTask.CompletedTask;
            }

            _state = State.Released;
        }

        // A renewal may still be running. This is harmless, because Redis does not renew a released lease.
        _timer.Dispose();
        Telemetry.Held(Clock.GetElapsedTime(_acquiredAt));
        return new ValueTask(ReleaseAsync());
    }

    /// <summary>Starts the timer for the next renewal or, if there is none, for the expiry.</summary>
    public void Start() => ExtendTo(validUntil: 0);

    /// <summary>
    /// Starts to renew the lease, and retries until a renewal succeeds, even if <see cref="LeaseOptions.AutoRenew"/> is
    /// false. The renewal also confirms a hand-off from the previous holder.
    /// </summary>
    public void RenewNow()
    {
        if (TryBeginRenewal())
        {
            // The new holder's code has just been queued on this thread. Sending the renewal here would delay that
            // code, so this uses the global queue.
            ThreadPool.UnsafeQueueUserWorkItem(static lease => _ = lease.RenewOnceAsync(), this, preferLocal: false);
        }
    }

    /// <summary>
    /// Stops renewing a lease whose handle was garbage-collected before the caller disposed it. The lease is left to
    /// expire instead of being released, because the caller's work may still be running.
    /// </summary>
    public void Abandon() => _isAbandoned = true;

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
        CancellationTokenSource? lost;
        lock (_lock)
        {
            if (_state != State.Held)
            {
                return;
            }

            _state = State.Lost;
            Volatile.Write(ref _validUntil, Math.Min(_validUntil, Clock.GetTimestamp()));
            lost = _lost;
        }

        if (!_isAbandoned)
        {
            Telemetry.Lost(this);
        }

        // The holder's callbacks run on other threads, so that an exception in one of them cannot prevent the release
        // of the lease.
        _ = lost?.CancelAsync().ContinueWith(
            static t => _ = t.Exception,
            CancellationToken.None,
            TaskContinuationOptions.OnlyOnFaulted,
            TaskScheduler.Default);
    }

    /// <summary>Resets the TTL of the lease in Redis.</summary>
    /// <returns>
    /// true if the lease was renewed; false if another client holds it. If this method throws, the renewal is retried.
    /// </returns>
    protected abstract Task<bool> RenewAsync();

    /// <summary>
    /// Releases the lease in Redis. Must not throw; if the release fails, the lease expires on its own.
    /// </summary>
    protected abstract Task ReleaseAsync();

    private void OnTimer()
    {
        if (_isAbandoned && _mustRenew)
        {
            Telemetry.Abandoned(this);
            _mustRenew = false;
        }

        if (Remaining <= TimeSpan.Zero)
        {
            Lose();
            if (_isAbandoned)
            {
                _ = DisposeAsync().AsTask();
            }
        }
        else if (_mustRenew && TryBeginRenewal())
        {
            _ = RenewOnceAsync();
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

            _mustRenew = true;
            _isRenewing = true;
            SetTimer(Remaining);
            return true;
        }
    }

    private async Task RenewOnceAsync()
    {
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

            _mustRenew = Options.AutoRenew;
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
        return Min(Options.RenewalInterval, untilHalfIsLeft);
    }

    private void SetTimer(TimeSpan time) => _timer.Change(RoundUp(time), Timeout.InfiniteTimeSpan);

    // Timers have a resolution of one millisecond. Without rounding up, the timer would fire too early.
    private static TimeSpan RoundUp(TimeSpan time)
        => TimeSpan.FromMilliseconds(Math.Max(0, Math.Ceiling(time.TotalMilliseconds)));

    private static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;
}

/// <summary>An <see cref="ILease"/> that may stand for one of the library's own leases.</summary>
internal interface ILeaseHandle : ILease
{
    /// <summary>Gets the lease; null if it is kept in memory, or if the application has implemented it.</summary>
    Lease? Lease { get; }

    /// <summary>
    /// Gets the name of the kind of lease. Leases of different families have unrelated fencing tokens, even if they have
    /// the same name. Readers and writers are one family.
    /// </summary>
    string Family { get; }

    /// <summary>Returns the <see cref="Family"/> of any lease. The application's own leases are one family.</summary>
    static string FamilyOf(ILease lease) => lease is ILeaseHandle handle ? handle.Family : "custom";
}

/// <summary>
/// The handle that a caller receives for a lease. Nothing else references the handle, so its finalizer runs if the
/// caller forgets to dispose it.
/// </summary>
internal sealed class LeaseHandle(Lease lease) : ILeaseHandle
{
    ~LeaseHandle() => lease.Abandon();

    public string Resource => lease.Resource;

    public long FencingToken => lease.FencingToken;

    public int Permit => lease.Permit;

    public CancellationToken LostToken => lease.LostToken;

    public bool IsHeld => lease.IsHeld;

    public TimeSpan Remaining => lease.Remaining;

    public Lease Lease => lease;

    public string Family => lease.Family;

    public LeaseLostException ReportFenceRejection() => lease.ReportFenceRejection();

    public ValueTask DisposeAsync()
    {
        GC.SuppressFinalize(this);
        return lease.DisposeAsync();
    }
}
