namespace AspireRedis.Coordination.Tests.Features.Projections.Support;

/// <summary>A clock whose date a test can move forward, while its timers keep running in real time.</summary>
internal sealed class ShiftedClock : TimeProvider
{
    private long _ticks;

    public void Shift(TimeSpan period) => Interlocked.Add(ref _ticks, period.Ticks);

    public override DateTimeOffset GetUtcNow() => base.GetUtcNow().AddTicks(Interlocked.Read(ref _ticks));
}
