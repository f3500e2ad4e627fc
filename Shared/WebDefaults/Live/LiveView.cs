using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination;
using OpenTelemetry;

namespace AspireRedis.WebDefaults;

/// <summary>
/// Reads a value again whenever a channel message announces a change. All browsers that watch the same value share one read. The view
/// subscribes only while a browser is watching. Register it as a singleton. Safe for concurrent use.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "A semaphore whose AvailableWaitHandle is never used has nothing to dispose.")]
public abstract class LiveView<TMessage, TValue>(IChannels channels) : IChannelHandler<TMessage>
    where TMessage : class
{
    private static readonly TimeSpan s_minInterval = TimeSpan.FromMilliseconds(50);

    private readonly ConcurrentDictionary<string, Reading> _readings = new();
    private readonly SemaphoreSlim _subscribing = new(1);
    private IAsyncDisposable? _subscription;
    private int _watchers;

    /// <inheritdoc/>
    public Task HandleAsync(TMessage message, CancellationToken cancellationToken)
    {
        if (_readings.TryGetValue(KeyOf(message), out var reading))
        {
            reading.Outdated.TrySetResult();
        }
        return Task.CompletedTask;
    }

    /// <summary>Subscribes to the channel for the first browser. Each message then calls <see cref="HandleAsync"/>.</summary>
    private async Task JoinAsync(CancellationToken cancellationToken)
    {
        await _subscribing.WaitAsync(cancellationToken);
        try
        {
            _subscription ??= await channels.SubscribeAsync(this, cancellationToken);
            _watchers++;
        }
        finally
        {
            _subscribing.Release();
        }
    }

    /// <inheritdoc/>
    public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken)
    {
        foreach (var reading in _readings.Values)
        {
            reading.Outdated.TrySetResult();
        }
        return Task.CompletedTask;
    }

    /// <summary>Reads the value with a key.</summary>
    public abstract Task<TValue> ReadAsync(string key);

    /// <summary>Returns the key of the value that a message concerns.</summary>
    protected abstract string KeyOf(TMessage message);

    /// <summary>Returns the current value, and then a new one after each change.</summary>
    protected async IAsyncEnumerable<TValue> WatchAsync(string key, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        // Subscribes before the first read, so that no change is missed.
        await JoinAsync(cancellationToken);
        try
        {
            while (true)
            {
                var reading = _readings.GetOrAdd(key, CreateReading);
                try
                {
                    yield return await reading.Result.Value.WaitAsync(cancellationToken);
                    await Task.WhenAll(reading.Pause, reading.Outdated.Task).WaitAsync(cancellationToken);
                }
                finally
                {
                    // If this browser leaves, the others start a new reading. A value that nobody watches thus takes no memory.
                    _readings.TryRemove(KeyValuePair.Create(key, reading));
                    reading.Outdated.TrySetResult();
                }
            }
        }
        finally
        {
            await LeaveAsync();
        }
    }

    private async Task LeaveAsync()
    {
        await _subscribing.WaitAsync();
        try
        {
            _watchers--;
            if (_watchers == 0)
            {
                var subscription = _subscription!;
                _subscription = null;
                await subscription.DisposeAsync();
            }
        }
        finally
        {
            _subscribing.Release();
        }
    }

    private Reading CreateReading(string key)
    {
        var result = new Lazy<Task<TValue>>(() => ReadWithoutTraceAsync(key));
        return new Reading(result, Task.Delay(s_minInterval));
    }

    private async Task<TValue> ReadWithoutTraceAsync(string key)
    {
        // The value is for all browsers, so reading it belongs to no trace.
        using var suppressed = SuppressInstrumentationScope.Begin();
        return await ReadAsync(key);
    }

    private sealed record Reading(Lazy<Task<TValue>> Result, Task Pause)
    {
        public TaskCompletionSource Outdated { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
