using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination;
using OpenTelemetry;

namespace AspireRedis.ServiceDefaults;

/// <summary>
/// Reads a value again whenever a channel message announces a change. All browsers that watch the same value share one read. Register it as
/// a singleton. Safe for concurrent use.
/// </summary>
/// <param name="keyOf">Returns the key of the value that a message concerns.</param>
/// <param name="readAsync">Reads the value with a key.</param>
public abstract class LiveView<TMessage, TValue>(Func<TMessage, string> keyOf, Func<string, Task<TValue>> readAsync)
    : IChannelHandler<TMessage>
    where TMessage : class
{
    private static readonly TimeSpan s_minInterval = TimeSpan.FromMilliseconds(50);

    private readonly ConcurrentDictionary<string, Reading> _readings = new();

    /// <summary>Returns the current value, and then a new one after each change.</summary>
    public async IAsyncEnumerable<TValue> WatchAsync(string key, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        while (true)
        {
            var reading = _readings.GetOrAdd(key, _ => new(new(() => ReadAsync(key)), Task.Delay(s_minInterval, CancellationToken.None)));
            try
            {
                yield return await reading.Value.Value.WaitAsync(cancellationToken);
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

    /// <inheritdoc/>
    public Task HandleAsync(TMessage message, CancellationToken cancellationToken)
    {
        _readings.GetValueOrDefault(keyOf(message))?.Outdated.TrySetResult();
        return Task.CompletedTask;
    }

    /// <inheritdoc/>
    public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken)
    {
        _readings.Values.ToList().ForEach(reading => reading.Outdated.TrySetResult());
        return Task.CompletedTask;
    }

    private async Task<TValue> ReadAsync(string key)
    {
        // The value is for all browsers, so reading it belongs to no trace.
        using var suppressed = SuppressInstrumentationScope.Begin();
        return await readAsync(key);
    }

    private sealed record Reading(Lazy<Task<TValue>> Value, Task Pause)
    {
        public TaskCompletionSource Outdated { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
