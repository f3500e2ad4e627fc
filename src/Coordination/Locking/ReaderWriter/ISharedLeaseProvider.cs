using System.Diagnostics.CodeAnalysis;

namespace AspireRedis.Coordination;

/// <summary>
/// Provides reader/writer locks that work across instances. Several readers can hold a <see cref="Shared"/> lease at
/// the same time, whereas a writer holds an <see cref="Exclusive"/> lease alone. <c>AddRedisCoordination</c> registers
/// <see cref="SharedLeaseProvider"/>. Safe for concurrent use.
/// </summary>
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
