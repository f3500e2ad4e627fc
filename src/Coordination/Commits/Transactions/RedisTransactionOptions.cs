using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>The options of a transaction.</summary>
public sealed class RedisTransactionOptions
{
    /// <summary>
    /// Gets or sets the names of locks that no other caller may hold when the transaction commits. They are the same locks as those of
    /// <see cref="ILeaseProvider"/>, and must be in the transaction's partition. The default is an empty list.
    /// </summary>
    /// <remarks>
    /// Transactions need no locks among themselves. Use a lock to wait for other code that holds it over several steps.
    /// The function first runs without the locks. If one has a holder or a waiter, or after a conflict, the library
    /// acquires them and runs the function again.
    /// </remarks>
    public IReadOnlyList<string> Locks { get; set; } = [];

    /// <summary>
    /// Gets or sets leases that the caller holds. If one of them is lost, nothing is committed. The default is an empty list.
    /// </summary>
    /// <remarks>
    /// Redis checks an exclusive lease of the same deployment in the commit. For other leases, such as those of Redlock, the commit fails
    /// if the holder has noticed the loss, or if a later holder has passed its lease to a transaction in this partition. That transaction
    /// stores its fencing token, even if it only reads.
    /// </remarks>
    public IReadOnlyList<ILease> Leases { get; set; } = [];

    /// <summary>
    /// Gets or sets the servers that must have the transaction's changes, and everything that it has read, before the call returns. The
    /// default is null, which uses the default durability of the deployment.
    /// </summary>
    public Durability? Durability { get; set; }

    /// <summary>
    /// Gets or sets the maximum time for waiting and for running the function. A commit that has begun is completed. The default is 10 s,
    /// and the allowed range is 1 ms to one day.
    /// </summary>
    /// <remarks>The time begins again after a long history has been replayed. Only the caller's token limits the wait for that.</remarks>
    public TimeSpan Timeout { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Gets or sets a value indicating whether the changes may be committed again in each attempt of an event handler, a job or an
    /// idempotent request. The default is false: in such code, the transaction then throws if it changes anything.
    /// </summary>
    /// <remarks>
    /// For a write that must happen once, use the final commit, <c>CommitAsync</c>, instead. See
    /// docs/explanation/once.md.
    /// </remarks>
    public bool IsRepeatable { get; set; }

    /// <summary>Gets a value indicating whether a full Redis must accept the commit, because its work frees memory.</summary>
    internal bool EvenIfFull { get; init; }

    internal RedisTransactionOptions Clone() => (RedisTransactionOptions)MemberwiseClone();

    internal void Validate()
    {
        ArgumentNullException.ThrowIfNull(Locks);
        ArgumentNullException.ThrowIfNull(Leases);
        OptionRange.CheckDefined(Durability);
        OptionRange.CheckTime(Timeout, TimeSpan.FromMilliseconds(1), TimeSpan.FromDays(1));
        foreach (var name in Locks)
        {
            LeaseKeys.Validate(name);
        }
    }
}
