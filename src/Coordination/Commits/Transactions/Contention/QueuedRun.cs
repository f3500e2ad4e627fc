namespace AspireRedis.Coordination;

/// <summary>One run of a transaction's function in the <see cref="TransactionQueue"/>, from its wait until its commit has ended.</summary>
/// <param name="Ticket">The call's number in order of arrival. All its runs have the same, so later calls cannot starve it.</param>
/// <param name="Line">The name of the lock for which the transaction waits.</param>
/// <param name="Locks">All locks that the run needs.</param>
/// <param name="LastCommit">The refused commit of the previous run. This run will probably read the same keys.</param>
internal sealed record QueuedRun(long Ticket, string Line, string[] Locks, Commit LastCommit)
{
    // A function may block its thread, so it must not run on the thread of the previous call.
    public TaskCompletionSource Started { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Gets or sets the round that this run has joined or begun; null while it waits.</summary>
    public LockRound? Round { get; set; }

    public bool HasLeft { get; set; }
}
