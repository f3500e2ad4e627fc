namespace AspireRedis.Coordination;

/// <summary>The locks that a run of a transaction acquires. Immutable.</summary>
/// <remarks>
/// The first run takes no locks (Kung and Robinson, "On optimistic methods for concurrency control"). After a conflict, the call acquires
/// its named locks, or else the fair locks of the records that conflicted. After a second conflict, it also acquires
/// the locks of all its records. No other caller can then overtake it. If the first conflict was on a record that the
/// call only reads, the second run takes no locks either.
/// </remarks>
/// <param name="Ticket">The call's number in order of arrival. All its runs have the same, so later calls cannot starve it.</param>
/// <param name="Named">The names of the caller's locks, sorted.</param>
/// <param name="Locks">The locks to acquire. Named locks come first, so that nobody holds a record while it waits for one.</param>
internal sealed record LockPlan(long Ticket, string[] Named, string[] Locks)
{
    /// <summary>Returns false if the run has chosen another partition, where its commit cannot check the locks.</summary>
    public bool Fits(Commit commit) => Locks.Length == 0 || commit.Partition == HashTag.Of(HashTag.OrDefault(Locks[0]));

    /// <summary>Returns the plan for the run that follows a refused commit.</summary>
    public LockPlan Next(Commit commit, HashSet<Address> conflicts)
    {
        if (!Fits(commit))
        {
            return this with { Locks = [] };
        }

        var contested = commit.Records.Where(key => conflicts.Contains(key) || conflicts.Contains(RecordType.LockOf(key)));
        if (Locks.Length > 0)
        {
            return contested.Any() ? this with { Locks = [.. Named.Union(LocksOf(commit.Records))] } : this;
        }

        if (Named.Length > 0)
        {
            return this with { Locks = Named };
        }

        // Calls that only read a record do not conflict with each other, so one change of it must not make them all queue.
        var records = commit.IsFirstRun ? contested.Where(key => commit.Writes.ContainsKey(key)) : contested;
        return this with { Locks = LocksOf(records) };
    }

    private static string[] LocksOf(IEnumerable<string> records)
        => [.. records.Select(RecordType.LockOf).Order(StringComparer.Ordinal)];
}
