namespace AspireRedis.Harness;

/// <summary>Measures time with the clock that local Redis servers use. Use it to assert that Redis has waited long enough.</summary>
/// <remarks>
/// When a paused virtual machine resumes, this clock jumps forward, but a <see cref="System.Diagnostics.Stopwatch"/> does not.
/// To a stopwatch, Redis then seems to expire keys and grant permits too early.
/// </remarks>
public sealed class WallClock
{
    private readonly DateTimeOffset _start = DateTimeOffset.UtcNow;

    /// <summary>Gets the time since this instance was created.</summary>
    public TimeSpan Elapsed => DateTimeOffset.UtcNow - _start;
}
