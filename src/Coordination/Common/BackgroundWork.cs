namespace AspireRedis.Coordination.Common;

/// <summary>Owns one background task, such as a <see cref="Loop"/>, from its start until it has stopped. Safe for concurrent use.</summary>
/// <param name="owner">The object whose name appears in an <see cref="ObjectDisposedException"/>.</param>
/// <param name="workAsync">The work. It receives <see cref="Stopping"/>.</param>
internal sealed class BackgroundWork(object owner, Func<CancellationToken, Task> workAsync) : IAsyncDisposable
{
    // Never disposed, because callers may still read the token. A token source without a timer needs no disposal.
    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _lock = new();
    private Task? _running;

    /// <summary>Gets the token that <see cref="DisposeAsync"/> cancels.</summary>
    public CancellationToken Stopping => _stopping.Token;

    /// <summary>Starts the work, unless it has already been started.</summary>
    /// <exception cref="ObjectDisposedException">The work has been stopped.</exception>
    public void Start()
    {
        lock (_lock)
        {
            ObjectDisposedException.ThrowIf(_stopping.IsCancellationRequested, owner);
            _running ??= Background.Run(() => workAsync(Stopping));
        }
    }

    /// <summary>Stops the work, and waits until it has ended.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        lock (_lock)
        {
            _running ??= Task.CompletedTask;
        }
        await _running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }
}
