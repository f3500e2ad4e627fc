using System.Threading.RateLimiting;

namespace AspireRedis.Coordination;

/// <summary>
/// The failed lease that <c>AttemptAcquire</c> returns if a limiter grants permits only in <c>AcquireAsync</c>.
/// Immutable.
/// </summary>
internal sealed class UndecidedLease : RateLimitLease
{
    public static UndecidedLease Instance { get; } = new();

    public override bool IsAcquired => false;

    public override IEnumerable<string> MetadataNames => [];

    public override bool TryGetMetadata(string metadataName, out object? metadata)
    {
        metadata = null;
        return false;
    }
}
