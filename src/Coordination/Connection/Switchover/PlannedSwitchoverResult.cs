using System.Net;

namespace AspireRedis.Coordination;

/// <summary>The result of a planned switchover.</summary>
/// <param name="From">The address of the old primary.</param>
/// <param name="To">The address of the new primary.</param>
/// <param name="Paused">The time for which writes were paused.</param>
/// <param name="Elapsed">
/// The time from the start until the Sentinels or cluster nodes agreed on the new primary.
/// </param>
public sealed record PlannedSwitchoverResult(EndPoint From, EndPoint To, TimeSpan Paused, TimeSpan Elapsed);
