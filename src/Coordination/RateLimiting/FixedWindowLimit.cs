using System.Threading.RateLimiting;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Limits the number of permits per time window. The first permit starts the window. This is the simplest limit, but it
/// allows a burst of up to twice the limit: at the end of one window and the start of the next.
/// </summary>
public sealed record FixedWindowLimit : TimedRateLimit
{
    private static readonly RedisScript s_script = RedisScript.Load<FixedWindowLimit>("fixed-window");

    /// <summary>Gets the number of permits per window, at least 1.</summary>
    public required int PermitLimit { get; init; }

    /// <summary>Gets the window length, from 10 ms to 366 days.</summary>
    public required TimeSpan Window { get; init; }

    internal override RedisScript Script => s_script;

    internal override int MaxPermits => PermitLimit;

    internal override TimeSpan? Span => Window;

    internal override RedisValue[] Arguments(int permits, RedisValue last, int ahead = 0)
        => [permits, ahead, PermitLimit, Microseconds(Window), last];

    internal override RateLimiter CreateLocal()
        => new FixedWindowRateLimiter(new FixedWindowRateLimiterOptions
        {
            PermitLimit = LocalPermits,
            Window = Window,
            AutoReplenishment = false,
        });

    internal override void Validate()
    {
        base.Validate();
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(PermitLimit);
        CheckPeriod(nameof(Window), Window);
    }
}
