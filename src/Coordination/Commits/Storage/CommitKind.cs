namespace AspireRedis.Coordination;

/// <summary>Specifies how a transaction relates to the attempt (<see cref="UnitOfWork"/>) in which it runs.</summary>
internal enum CommitKind
{
    /// <summary>An ordinary transaction. Inside an attempt, it may only read.</summary>
    Plain,

    /// <summary>A transaction whose changes may happen again in each attempt.</summary>
    Repeatable,

    /// <summary>The one commit with which an attempt takes effect.</summary>
    Final,

    /// <summary>The library's own bookkeeping, which belongs to no attempt.</summary>
    System,
}
