using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Represents a call that acquires a lease. The object exists until the call fails or the lease is released. Safe for
/// concurrent use.
/// </summary>
/// <remarks>
/// All attempts of a call use the same owner id. If the reply to an attempt is lost, the next attempt therefore finds
/// the lease or the queue position that the earlier attempt obtained.
/// </remarks>
internal sealed class LeaseWaiter(string resource, RedisKey[] keys, string owner, LeaseOptions options)
{
    private readonly Lock _lock = new();
    private TaskCompletionSource? _signal;
    private bool _isWoken;
    private bool _isResynchronising;
    private bool _isClosed;
    private long _queueToken;
    private long _queuedAt;
    private Lease? _lease;

    public string Resource { get; } = resource;

    /// <summary>Gets the keys of the lease, as returned by <see cref="LeaseScript.KeysOf"/>.</summary>
    public RedisKey[] Keys { get; } = keys;

    /// <summary>Gets the owner id that identifies this call in Redis.</summary>
    public string Owner { get; } = owner;

    public LeaseOptions Options { get; } = options;

    /// <summary>
    /// Gets or sets the latest request to Redis. It may still be running after the caller has cancelled.
    /// </summary>
    public Task? Attempt { get; set; }

    /// <summary>
    /// Gets or sets a sentence that explains why the lease was not free in the latest attempt; null if this is unknown.
    /// </summary>
    public string? Obstacle { get; set; }

    /// <summary>Gets the lease; null while the call is waiting.</summary>
    public Lease? Lease => Volatile.Read(ref _lease);

    /// <summary>
    /// Gets or sets the owner that handed the lease to this call in memory; null once Redis has confirmed this call as
    /// the holder.
    /// </summary>
    public string? Predecessor { get; set; }

    /// <summary>Gets or sets a value indicating whether Redis has confirmed this call as the holder.</summary>
    public bool IsConfirmed { get; set; }

    /// <summary>
    /// Gets or sets the next waiter in the queue if it is in this process. It remains the next waiter while this call
    /// holds the lease, because new waiters join at the end.
    /// </summary>
    public LeaseWaiter? Successor { get; set; }

    /// <summary>Gets the fencing token that this call will have when it gets the lease; 0 if it is unknown.</summary>
    public long QueueToken => Volatile.Read(ref _queueToken);

    /// <summary>Gets a value indicating whether this call has been woken since its last attempt began.</summary>
    public bool IsWoken => Volatile.Read(ref _isWoken);

    /// <summary>Wakes the call, so that it tries again.</summary>
    /// <param name="resynchronise">
    /// true if all waiters in this process may have lost their positions in the queue.
    /// </param>
    public void Wake(bool resynchronise = false)
    {
        lock (_lock)
        {
            _isResynchronising |= resynchronise;
            _isWoken = true;
            _signal?.TrySetResult();
        }
    }

    /// <summary>
    /// Begins an attempt. Until Redis replies, the lease cannot be handed to this call, because its position in the
    /// queue may change.
    /// </summary>
    /// <returns>true if the attempt can begin; false if the call already has its lease or is closed.</returns>
    public bool TryBeginAttempt(out bool isResynchronising)
    {
        lock (_lock)
        {
            isResynchronising = _isResynchronising;
            _isResynchronising = false;
            if (_lease is not null || _isClosed)
            {
                return false;
            }

            _queueToken = 0;
            _isWoken = false;
            _signal = null;
            return true;
        }
    }

    /// <summary>
    /// Records that the call is in the queue. It did not have the lease yet at the time <paramref name="queuedAt"/>.
    /// </summary>
    public void OnQueued(long queueToken, long queuedAt)
    {
        lock (_lock)
        {
            _queueToken = queueToken;
            _queuedAt = queuedAt;
        }
    }

    /// <summary>Hands the lease to this call if it is waiting with the given fencing token.</summary>
    /// <param name="queueToken">The fencing token of the lease.</param>
    /// <param name="create">
    /// Creates the lease from the time at which the call joined the queue. Returns null to reject the hand-off.
    /// </param>
    public bool TryHandOff(long queueToken, Func<long, Lease?> create)
    {
        lock (_lock)
        {
            if (_isClosed || _lease is not null || queueToken == 0 || queueToken != _queueToken)
            {
                return false;
            }

            var lease = create(_queuedAt);
            if (lease is null)
            {
                return false;
            }

            Volatile.Write(ref _lease, lease);
            _signal?.TrySetResult();
            return true;
        }
    }

    /// <summary>Stores a lease that Redis has granted to this call.</summary>
    /// <returns>true if the call can use the lease; false if the call was closed in the meantime.</returns>
    public bool TryAccept(Lease lease)
    {
        lock (_lock)
        {
            if (!_isClosed)
            {
                Volatile.Write(ref _lease, lease);
            }

            return !_isClosed;
        }
    }

    /// <summary>Closes the call and ends its wait.</summary>
    /// <returns>true if the call is closed; false if it already has its lease.</returns>
    public bool TryClose()
    {
        lock (_lock)
        {
            if (_lease is not null)
            {
                return false;
            }

            _isClosed = true;
            _isWoken = true;
            _signal?.TrySetResult();
            return true;
        }
    }

    /// <summary>
    /// Waits until the call is woken, has its lease or is closed, or until <paramref name="timeout"/> expires.
    /// </summary>
    public async Task WaitAsync(TimeSpan timeout, TimeProvider clock, CancellationToken cancellationToken)
    {
        Task signal;
        lock (_lock)
        {
            if (_isWoken || _lease is not null)
            {
                return;
            }

            // Without this option, the caller's code would run on the thread that wakes this call.
            _signal = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            signal = _signal.Task;
        }

        await signal.WaitAsync(timeout, clock, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
    }
}
