namespace AspireRedis.Coordination;

/// <summary>
/// The exception that is thrown when a region refuses a write because it is not the active region. Nothing was changed.
/// The library does not retry the write. Send it to the active region instead.
/// </summary>
public sealed class RegionNotActiveException : CoordinationException
{
    /// <summary>The error code that the server returns when it refuses such a write.</summary>
    internal const string ErrorCode = "REGION";

    /// <summary>Initializes a new instance of the <see cref="RegionNotActiveException"/> class.</summary>
    /// <param name="region">The region that refused the write.</param>
    /// <param name="activeRegion">The active region; null if it is not known.</param>
    /// <param name="epoch">The epoch of the active region; 0 if it is not known.</param>
    /// <param name="innerException">The server's error; null if the client refused the write.</param>
    public RegionNotActiveException(string region, string? activeRegion, long epoch, Exception? innerException = null)
        : base(WriteOutcome.NotApplied, FailureCause.Outage, Describe(region, activeRegion, epoch), innerException)
    {
        Region = region;
        ActiveRegion = activeRegion;
        Epoch = epoch;
    }

    /// <summary>Gets the region that refused the write.</summary>
    public string Region { get; }

    /// <summary>Gets the active region, which accepts the write; null if it is not known.</summary>
    public string? ActiveRegion { get; }

    /// <summary>Gets the epoch of <see cref="ActiveRegion"/>; 0 if it is not known.</summary>
    public long Epoch { get; }

    /// <summary>
    /// Returns true if a write failed because its region is not active. Recognizes both this exception and the server's
    /// error.
    /// </summary>
    internal static bool IsCauseOf(Exception exception)
        => exception is RegionNotActiveException
            || exception is RedisOutcomeUnknownException { InnerException: RegionNotActiveException }
            || exception.HasCode(ErrorCode);

    private static string Describe(string region, string? activeRegion, long epoch)
    {
        if (activeRegion is null)
        {
            return $"Region '{region}' does not accept writes, and no region is known that does.";
        }

        return activeRegion == region
            ? $"Region '{region}' does not accept writes: its write permit has expired (epoch {epoch})."
            : $"Region '{region}' does not accept writes; '{activeRegion}' does (epoch {epoch}).";
    }
}
