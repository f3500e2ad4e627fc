using AspireRedis.Coordination;
using Medallion.Threading;

namespace AspireRedis.DistributedLock;

/// <summary>Provides the locks of this library to code that uses the interfaces of the package DistributedLock.Core.</summary>
/// <remarks>
/// A lock has the same key in Redis as with the package DistributedLock.Redis, so services with either package exclude each other. This
/// does not apply to reader-writer locks and semaphores. Safe for concurrent use.
/// </remarks>
/// <param name="leases">The provider of exclusive locks.</param>
/// <param name="sharedLeases">The provider of reader-writer locks.</param>
/// <param name="semaphores">The provider of semaphores.</param>
public sealed class DistributedLockProvider(
    ILeaseProvider leases,
    ISharedLeaseProvider sharedLeases,
    ISemaphoreProvider semaphores)
    : IDistributedLockProvider, IDistributedReaderWriterLockProvider, IDistributedSemaphoreProvider
{
    /// <summary>Creates a lock. This does not acquire it.</summary>
    /// <param name="name">The name of the lock.</param>
    public IDistributedLock CreateLock(string name) => new LeaseLock(name, leases);

    /// <summary>Creates a reader-writer lock. This does not acquire it.</summary>
    /// <param name="name">The name of the lock.</param>
    public IDistributedReaderWriterLock CreateReaderWriterLock(string name)
        => new LeaseReaderWriterLock(
            new LeaseLock(name, sharedLeases.Shared),
            new LeaseLock(name, sharedLeases.Exclusive));

    /// <summary>Creates a semaphore. This does not acquire it.</summary>
    /// <param name="name">The name of the semaphore.</param>
    /// <param name="maxCount">
    /// The maximum number of concurrent holders. With a higher number, the semaphore still admits only
    /// <see cref="ISemaphoreProvider.MaxPermits"/>. All clients of a semaphore must use the same number.
    /// </param>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="maxCount"/> is less than 1.</exception>
    public IDistributedSemaphore CreateSemaphore(string name, int maxCount)
        => new LeaseLock(name, semaphores.WithPermits(Math.Min(maxCount, ISemaphoreProvider.MaxPermits)), maxCount);

    private sealed class LeaseLock(string name, ILeaseProvider leases, int maxCount = 1)
        : IDistributedLock, IDistributedSemaphore
    {
        public string Name { get; } = name ?? throw new ArgumentNullException(nameof(name));

        public int MaxCount => maxCount;

        public ValueTask<IDistributedSynchronizationHandle?> TryAcquireAsync(
            TimeSpan timeout = default,
            CancellationToken cancellationToken = default)
            => ToHandleAsync(leases.TryAcquireAsync(Name, CreateOptions(timeout), cancellationToken));

        public ValueTask<IDistributedSynchronizationHandle> AcquireAsync(
            TimeSpan? timeout = null,
            CancellationToken cancellationToken = default)
        {
            var options = CreateOptions(timeout ?? Timeout.InfiniteTimeSpan);
            return ToHandleAsync(leases.AcquireAsync(Name, options, cancellationToken)!)!;
        }

        public IDistributedSynchronizationHandle? TryAcquire(
            TimeSpan timeout = default,
            CancellationToken cancellationToken = default)
            => TryAcquireAsync(timeout, cancellationToken).AsTask().GetAwaiter().GetResult();

        public IDistributedSynchronizationHandle Acquire(
            TimeSpan? timeout = null,
            CancellationToken cancellationToken = default)
            => AcquireAsync(timeout, cancellationToken).AsTask().GetAwaiter().GetResult();

        // DistributedLock accepts this range, and throws at the call instead of in the task.
        private static LeaseOptions CreateOptions(TimeSpan timeout)
        {
            if (timeout != Timeout.InfiniteTimeSpan && timeout.TotalMilliseconds is < 0 or > int.MaxValue)
            {
                throw new ArgumentOutOfRangeException(
                    nameof(timeout),
                    timeout,
                    "The timeout must be between zero and int.MaxValue ms, or Timeout.InfiniteTimeSpan.");
            }

            return new LeaseOptions
            {
                WaitTimeout = timeout,
                UseNameAsKey = true,
            };
        }

        private static async ValueTask<IDistributedSynchronizationHandle?> ToHandleAsync(Task<ILease?> acquiring)
        {
            try
            {
                return await acquiring.ConfigureAwait(false) is { } lease ? new Handle(lease) : null;
            }
            catch (LeaseNotAcquiredException e)
            {
                // Callers of the DistributedLock interfaces expect a TimeoutException if the lock is not acquired in
                // time.
                throw new TimeoutException(e.Message, e);
            }
        }
    }

    private sealed class LeaseReaderWriterLock(LeaseLock read, LeaseLock write) : IDistributedReaderWriterLock
    {
        public string Name => read.Name;

        public ValueTask<IDistributedSynchronizationHandle?> TryAcquireReadLockAsync(
            TimeSpan timeout = default,
            CancellationToken cancellationToken = default)
            => read.TryAcquireAsync(timeout, cancellationToken);

        public ValueTask<IDistributedSynchronizationHandle> AcquireReadLockAsync(
            TimeSpan? timeout = null,
            CancellationToken cancellationToken = default)
            => read.AcquireAsync(timeout, cancellationToken);

        public IDistributedSynchronizationHandle? TryAcquireReadLock(
            TimeSpan timeout = default,
            CancellationToken cancellationToken = default)
            => read.TryAcquire(timeout, cancellationToken);

        public IDistributedSynchronizationHandle AcquireReadLock(
            TimeSpan? timeout = null,
            CancellationToken cancellationToken = default)
            => read.Acquire(timeout, cancellationToken);

        public ValueTask<IDistributedSynchronizationHandle?> TryAcquireWriteLockAsync(
            TimeSpan timeout = default,
            CancellationToken cancellationToken = default)
            => write.TryAcquireAsync(timeout, cancellationToken);

        public ValueTask<IDistributedSynchronizationHandle> AcquireWriteLockAsync(
            TimeSpan? timeout = null,
            CancellationToken cancellationToken = default)
            => write.AcquireAsync(timeout, cancellationToken);

        public IDistributedSynchronizationHandle? TryAcquireWriteLock(
            TimeSpan timeout = default,
            CancellationToken cancellationToken = default)
            => write.TryAcquire(timeout, cancellationToken);

        public IDistributedSynchronizationHandle AcquireWriteLock(
            TimeSpan? timeout = null,
            CancellationToken cancellationToken = default)
            => write.Acquire(timeout, cancellationToken);
    }

    private sealed class Handle(ILease lease) : IDistributedSynchronizationHandle
    {
        private ILease? _lease = lease;

        public CancellationToken HandleLostToken
        {
            get
            {
                var held = Volatile.Read(ref _lease);
                ObjectDisposedException.ThrowIf(held is null, this);
                return held.LostToken;
            }
        }

        public void Dispose() => DisposeAsync().AsTask().GetAwaiter().GetResult();

        public ValueTask DisposeAsync()
            => Interlocked.Exchange(ref _lease, null)?.DisposeAsync() ?? ValueTask.CompletedTask;
    }
}
