namespace AspireRedis.Coordination;

/// <summary>
/// Provides counting semaphores that work across instances. <c>AddRedisCoordination</c> registers
/// <see cref="SemaphoreProvider"/>. Safe for concurrent use.
/// </summary>
public interface ISemaphoreProvider
{
    /// <summary>Returns a provider for semaphores with the given number of permits.</summary>
    /// <param name="permits">
    /// The maximum number of concurrent holders, from 1 to <see cref="SemaphoreProvider.MaxPermits"/>. All clients of a
    /// semaphore must use the same number.
    /// </param>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="permits"/> is out of range.</exception>
    /// <exception cref="ObjectDisposedException">The provider has been disposed.</exception>
    ILeaseProvider WithPermits(int permits);
}
