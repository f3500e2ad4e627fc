using AspireRedis.Coordination.Common;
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
internal sealed class LeaseWaiter(string resource, RedisKey[] keys, string owner, LeaseOptions options, Deadline deadline)
{
    private volatile TaskCompletionSource _woken = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public string Resource { get; } = resource;

    /// <summary>Gets the keys of the lease, in the order that its scripts expect.</summary>
    public RedisKey[] Keys { get; } = keys;

    /// <summary>Gets the owner id that identifies this call in Redis.</summary>
    public string Owner { get; } = owner;

    public LeaseOptions Options { get; } = options;

    /// <summary>Gets a value indicating whether a full Redis must grant the lease, so that a backlog can drain.</summary>
    public bool EvenIfFull { get; } = options.EvenIfFull || MemoryReserve.IsAvailable;

    /// <summary>
    /// Gets or sets the latest request to Redis. It may still be running after the caller has cancelled.
    /// </summary>
    public Task Attempt { get; set; } = Task.CompletedTask;

    /// <summary>
    /// Gets or sets a sentence that explains why the lease was not free in the latest attempt; null if this is unknown.
    /// </summary>
    public string? Obstacle { get; set; }

    /// <summary>Gets the end of <see cref="LeaseOptions.WaitTimeout"/>.</summary>
    public Deadline Deadline => deadline;

    /// <summary>Gets or sets the fencing token that was granted or, with Redlock, last proposed; 0 before that.</summary>
    public long FencingToken { get; set; }

    /// <summary>Gets the owner id, followed by the fencing token if there is one.</summary>
    public string Holder => FencingToken == 0 ? Owner : $"{Owner}:{FencingToken}";

    /// <summary>Wakes the call, so that it tries again.</summary>
    public void Wake() => _woken.TrySetResult();

    /// <summary>Forgets earlier calls of <see cref="Wake"/>, because the attempt will see their cause.</summary>
    public void BeginAttempt()
    {
        if (_woken.Task.IsCompleted)
        {
            _woken = new(TaskCreationOptions.RunContinuationsAsynchronously);
        }
    }

    /// <summary>Waits until the call is woken, or until the delay or the deadline has passed.</summary>
    /// <returns>true if the call should try again; false if it has timed out.</returns>
    public async Task<bool> WaitAsync(TimeSpan delay, TimeProvider clock, CancellationToken cancellationToken)
    {
        await _woken.Task.WaitAsync(deadline.Limit(delay), clock, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
        return _woken.Task.IsCompleted || !deadline.HasPassed;
    }
}
