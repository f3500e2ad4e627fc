using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Testing;

/// <summary>The timer of a <c>Task.Delay</c>. The delay disposes it when it ends or is cancelled.</summary>
internal sealed class DelayTimer(ITimer timer, DateTimeOffset end) : ITimer
{
    private static readonly TimerCallback?[] s_delayCallbacks =
        [ObserveDelay(isCancellable: false), ObserveDelay(isCancellable: true)];

    private volatile bool _isDisposed;

    /// <summary>Returns true if a timer has the same callback as a sample delay. A timeout has another one.</summary>
    public static bool IsDelay(TimerCallback callback) => s_delayCallbacks.Contains(callback);

    public bool IsPendingAt(DateTimeOffset now) => !_isDisposed && end > now;

    public bool Change(TimeSpan dueTime, TimeSpan period) => timer.Change(dueTime, period);

    public void Dispose()
    {
        _isDisposed = true;
        timer.Dispose();
    }

    public ValueTask DisposeAsync()
    {
        Dispose();
        return ValueTask.CompletedTask;
    }

    private static TimerCallback? ObserveDelay(bool isCancellable)
    {
        using var cancellation = new CancellationTokenSource();
        var clock = new ObservingClock();
        _ = Task.Delay(TimeSpan.FromSeconds(1), clock, isCancellable ? cancellation.Token : CancellationToken.None);
        return clock.Callback;
    }

    private sealed class ObservingClock : FakeTimeProvider
    {
        public TimerCallback? Callback { get; private set; }

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            Callback = callback;
            return base.CreateTimer(callback, state, dueTime, period);
        }
    }
}
