namespace AspireRedis.Coordination.Connection;

/// <summary>The number of replicas that must acknowledge a write.</summary>
/// <param name="Count">The number of replicas.</param>
/// <param name="IsComplete">
/// true if the count includes every reported replica, and each of them was seen replicating from the primary. There is
/// then no need to ask the primary for its replicas.
/// </param>
/// <param name="ValidUntil">
/// The time until which the count is valid if no report arrives, as a timestamp of the clock.
/// </param>
/// <param name="Majority">The majority of the Sentinels at the time of the count.</param>
/// <param name="Version">The version of the reports, which changes with each new report.</param>
/// <param name="Excluded">
/// The replicas that replicate from the primary but are never promoted; null if there are none. <c>WAIT</c> counts
/// their acknowledgements too.
/// </param>
internal readonly record struct PromotableCount(
    int Count,
    bool IsComplete,
    long ValidUntil,
    int Majority,
    int Version,
    IReadOnlyCollection<string>? Excluded = null);
