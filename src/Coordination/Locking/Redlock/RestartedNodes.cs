namespace AspireRedis.Coordination;

/// <summary>
/// Specifies whether a node may vote directly after a restart. A restarted node may have lost leases that it had
/// granted.
/// </summary>
internal enum RestartedNodes
{
    /// <summary>
    /// The node votes only after it has been running for <see cref="RedlockOptions.MaxTtl"/> plus up to two seconds for
    /// rounding. By then, any leases that it lost have expired. This is safe with every persistence setting.
    /// </summary>
    StayOut,

    /// <summary>
    /// The node votes immediately. Choose this only if the nodes write to disk before they reply
    /// (<c>appendonly yes</c>, <c>appendfsync always</c>). Otherwise, a node can lose a lease in a crash, and two
    /// clients could then hold the lease at the same time.
    /// </summary>
    CountAtOnce,
}
