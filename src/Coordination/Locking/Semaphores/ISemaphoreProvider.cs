namespace AspireRedis.Coordination;

/// <summary>
/// Provides counting semaphores that work across instances.
/// </summary>
/// <remarks>
/// Callers get permits in FIFO order. Each permit is an <see cref="ILease"/>: the library renews it, and it expires if
/// the instance dies.
/// <para>
/// Several holders can write at the same time, so fencing tokens increase separately for each permit number
/// (<see cref="ILease.Permit"/>). Your data store must therefore remember the highest token for each permit number.
/// </para>
/// <para>
/// Redis does not store the number of permits. If clients use different numbers for the same semaphore, each client
/// applies its own limit. A lower number therefore holds once the callers with the higher one have finished. In all other
/// respects, permits behave like the leases of <see cref="ISharedLeaseProvider"/>.
/// </para>
/// Safe for concurrent use.
/// </remarks>
public interface ISemaphoreProvider
{
    /// <summary>The maximum number of permits. It is limited because each attempt examines all permits in use.</summary>
    const int MaxPermits = 1000;

    /// <summary>Returns a provider for semaphores with the given number of permits.</summary>
    /// <param name="permits">
    /// The maximum number of concurrent holders, from 1 to <see cref="MaxPermits"/>. While clients of a
    /// semaphore use different numbers, the highest one can apply.
    /// </param>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="permits"/> is out of range.</exception>
    /// <exception cref="ObjectDisposedException">The provider has been disposed.</exception>
    ILeaseProvider WithPermits(int permits);
}
