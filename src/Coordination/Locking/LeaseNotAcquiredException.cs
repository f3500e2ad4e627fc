namespace AspireRedis.Coordination;

/// <summary>
/// The exception that is thrown when a lease did not become free within <see cref="LeaseOptions.WaitTimeout"/>.
/// </summary>
/// <param name="resource">The name of the lease.</param>
/// <param name="waited">The time that the caller waited.</param>
/// <param name="obstacle">A sentence that explains why the lease is not free; null if the reason is unknown.</param>
public sealed class LeaseNotAcquiredException(string resource, TimeSpan waited, string? obstacle = null)
    : CoordinationException(
        WriteOutcome.NotApplied,
        FailureCause.Timeout,
        $"The lease '{resource}' did not become free within {waited.TotalSeconds:0.###} s. {obstacle}".TrimEnd())
{
    internal const string LostOnArrival = "It was granted, but lost before the call could return it. Try a longer Ttl.";

    /// <summary>Gets the name of the lease.</summary>
    public string Resource { get; } = resource;
}
