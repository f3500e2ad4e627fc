using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>The latest value of one watched key. One loop reads it, and any number of watchers take it. Safe for concurrent use.</summary>
/// <remarks>
/// Each change and each new watcher requests a read, and gets a number. A read answers all requests that came before its start.
/// A watcher remembers only a number, so a slow one needs no buffer.
/// </remarks>
internal sealed class LiveValue<T>
{
    // A fake clock must not delay the values in an application's tests, so this is real time.
    private static readonly TimeSpan s_minReadInterval = TimeSpan.FromMilliseconds(50);

    private readonly Lock _lock = new();
    private readonly CancellationSignal _ending = new();
    private readonly ChangeSignal _requested = new();
    private readonly ChangeSignal _updated = new();
    private long _lastRequest;
    private long _lastChange;
    private volatile Reading? _latest;
    private volatile ExceptionDispatchInfo? _failure;

    /// <summary>Gets or sets the number of watchers. The lock of the view protects it.</summary>
    public int Watchers { get; set; }

    /// <summary>Gets the token that <see cref="End"/> cancels.</summary>
    public CancellationToken Ending => _ending.Token;

    /// <summary>Requests a read whose value all watchers get.</summary>
    public void NoteChange()
    {
        lock (_lock)
        {
            _lastRequest++;
            _lastChange = _lastRequest;
        }

        _requested.Raise();
    }

    /// <summary>Ends the reads and the watches.</summary>
    /// <param name="failure">The exception that the watches throw; null to end them without one.</param>
    public void End(Exception? failure = null)
    {
        if (failure is not null)
        {
            _failure = ExceptionDispatchInfo.Capture(failure);
        }

        _ = _ending.CancelAsync();
        _updated.Raise();
    }

    /// <summary>Answers requests until a read fails or <see cref="Ending"/> is cancelled. It always ends with an exception.</summary>
    public async Task KeepReadingAsync(Func<Task<T>> readAsync)
    {
        while (true)
        {
            var requested = _requested.Next;
            var (request, change) = GetLastNumbers();
            if (request == (_latest?.Request ?? 0))
            {
                await requested.WaitAsync(Ending).ConfigureAwait(false);
                continue;
            }

            var pause = Task.Delay(s_minReadInterval, Ending);
            var value = await readAsync().ObservedWaitAsync(Ending).ConfigureAwait(false);
            _latest = new Reading(value, request, change);
            _updated.Raise();
            await pause.ConfigureAwait(false);
        }
    }

    public async IAsyncEnumerable<T> WatchAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        // An earlier value may lack the caller's own write, or a change that nothing has announced.
        var request = RequestRead();
        var reading = await WaitAsync(latest => latest.Request >= request, cancellationToken).ConfigureAwait(false);
        while (reading is not null)
        {
            var seen = reading.Change;
            yield return reading.Value;
            reading = await WaitAsync(latest => latest.Change > seen, cancellationToken).ConfigureAwait(false);
        }
    }

    private long RequestRead()
    {
        long request;
        lock (_lock)
        {
            _lastRequest++;
            request = _lastRequest;
        }

        _requested.Raise();
        return request;
    }

    private (long Request, long Change) GetLastNumbers()
    {
        lock (_lock)
        {
            return (_lastRequest, _lastChange);
        }
    }

    /// <summary>Returns the latest reading as soon as it meets a condition; null if the watch has ended without a failure.</summary>
    private async ValueTask<Reading?> WaitAsync(Func<Reading, bool> isWanted, CancellationToken cancellationToken)
    {
        while (true)
        {
            cancellationToken.ThrowIfCancellationRequested();
            var updated = _updated.Next;
            if (Ending.IsCancellationRequested)
            {
                _failure?.Throw();
                return null;
            }

            if (_latest is { } latest && isWanted(latest))
            {
                return latest;
            }

            await updated.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <param name="Value">The value.</param>
    /// <param name="Request">The number of the last request before the read began.</param>
    /// <param name="Change">The number of the last such request that came from a change.</param>
    private sealed record Reading(T Value, long Request, long Change);
}
