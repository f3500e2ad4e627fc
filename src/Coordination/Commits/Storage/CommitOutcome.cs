namespace AspireRedis.Coordination;

/// <summary>The result of a commit.</summary>
internal closed record CommitOutcome
{
    public static CommitOutcome Applied { get; } = new Success();

    public bool IsApplied => this is Success;

    /// <summary>All changes have taken effect.</summary>
    public sealed record Success : CommitOutcome;

    /// <summary>These values have changed since they were read, or the locks with these names are not free.</summary>
    public sealed record Conflict(IReadOnlyList<Address> Places) : CommitOutcome;

    /// <summary>A lease of the commit is no longer held.</summary>
    public sealed record LostLease(ILease Lease) : CommitOutcome;

    /// <summary>One of the <see cref="Commit.KeysWithoutExpiry"/> expires, and no other check has failed.</summary>
    public sealed record ExpiringKey(string Key) : CommitOutcome;
}
