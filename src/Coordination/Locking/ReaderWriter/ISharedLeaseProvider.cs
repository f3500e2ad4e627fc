using System.Diagnostics.CodeAnalysis;

namespace AspireRedis.Coordination;

/// <summary>
/// Provides reader/writer locks that work across instances. Several readers can hold a <see cref="Shared"/> lease at
/// the same time, whereas a writer holds an <see cref="Exclusive"/> lease alone.
/// </summary>
/// <remarks>
/// Callers get leases in FIFO order. A reader waits behind a waiting writer, so that a steady stream of readers cannot
/// block the writer forever. Readers that are next to each other in the queue get the lease together.
/// <para>
/// Readers that hold the lease at the same time have the same fencing token. It is higher than the tokens of all
/// earlier writers, and lower than those of all later writers. A data store that checks the token therefore accepts
/// writes from all current readers, and rejects writes from earlier holders.
/// </para>
/// <para>
/// The Redis keys start with <c>{name}:shared:</c>, so a <see cref="RedisLeaseProvider"/> or
/// <see cref="ISemaphoreProvider"/> can use the same name independently. Leases expire according to the primary's clock.
/// If the clock of the new primary differs after a failover, the leases expire earlier or later by that difference. In
/// all other respects, they behave like the leases of <see cref="RedisLeaseProvider"/>.
/// </para>
/// Safe for concurrent use.
/// </remarks>
public interface ISharedLeaseProvider
{
    /// <summary>Gets the provider for shared leases, which several readers can hold at the same time.</summary>
    [SuppressMessage(
        "Naming",
        "CA1716",
        Justification = "The usual term. It is a keyword only in Visual Basic, which can escape it.")]
    ILeaseProvider Shared { get; }

    /// <summary>
    /// Gets the provider for exclusive leases. While a writer holds one, no other client can hold a shared or exclusive
    /// lease.
    /// </summary>
    ILeaseProvider Exclusive { get; }
}
