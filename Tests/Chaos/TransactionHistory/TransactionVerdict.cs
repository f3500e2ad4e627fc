namespace AspireRedis.Chaos.TransactionHistory;

/// <summary>Specifies a guarantee that <see cref="TransactionChecker"/> checks.</summary>
internal enum TransactionRule
{
    /// <summary>The final balances are those of the events, and their total has not changed.</summary>
    Totals,

    /// <summary>Each transfer has read the balances that the transfers before it have left.</summary>
    SerialOrder,

    /// <summary>An acknowledged transfer has its events once, a refused one has none, and any other has them at most once.</summary>
    Outcomes,

    /// <summary>Each audit returns balances that existed together between two transfers.</summary>
    Reads,

    /// <summary>The handler's effect happens once for each event.</summary>
    Handlers,

    /// <summary>Every process commits again after each fault of Redis.</summary>
    Progress,
}

/// <summary>The result of checking a history.</summary>
/// <param name="Violations">The broken guarantees.</param>
/// <param name="Transfers">The number of acknowledged transfers.</param>
/// <param name="Audits">The number of acknowledged audits.</param>
/// <param name="Refused">The number of transfers whose exception promised that nothing was committed.</param>
/// <param name="Unknown">The number of transfers that may or may not have been committed.</param>
/// <param name="Lost">The number of transfers that a primary committed, but a failover lost. None of them was acknowledged.</param>
internal sealed record TransactionVerdict(
    IReadOnlyList<(TransactionRule Rule, string What)> Violations, int Transfers, int Audits, int Refused, int Unknown, int Lost);
