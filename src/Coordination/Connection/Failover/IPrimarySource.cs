using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Follows one primary through failovers: with Sentinels, in a shard of a cluster, or behind a single address. The
/// default members describe a single address. Implementations are safe for concurrent use.
/// </summary>
internal interface IPrimarySource
{
    /// <summary>Gets the route that connections follow; null if the address stays the same after a failover.</summary>
    PrimaryRoute? Route => null;

    /// <summary>
    /// Gets the error that prevents the primary from being found, such as a missing permission; null if there is none
    /// or the primary is known.
    /// </summary>
    string? Refusal => null;

    /// <summary>Gets a value indicating whether replicas and all commands are assumed to exist, without asking the server.</summary>
    bool ImpliesReplication => false;

    /// <summary>Gets a value indicating whether dedicated connections must keep the command map of the shared one.</summary>
    bool HasOwnCommandMap => false;

    /// <summary>Returns the latest reports about the replicas of a primary, which may be a former one.</summary>
    ReplicaEvidence EvidenceAbout(EndPoint primary) => ReplicaEvidence.None;

    /// <summary>Looks for the primary immediately if the error of a command suggests that it has changed.</summary>
    void ReportFailure(Exception failure)
    {
    }

    /// <summary>Returns the new primary if a switchover has ended a wait for replicas and lost no write; otherwise, null.</summary>
    ValueTask<EndPoint?> FindSuccessorAsync(EndPoint former, Exception? failure, TimeSpan bound) => default;

    /// <summary>Returns words that change whenever the primary gains or loses slots; empty if it has all keys.</summary>
    /// <exception cref="InvalidOperationException">A slot is moving.</exception>
    ValueTask<string[]> IdentifySlotsAsync(CancellationToken cancellationToken) => new([]);
}
