using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Keeps a <see cref="LiveValue{T}"/> for each watched key, and subscribes to the channel while there is one.</summary>
[SuppressMessage("Usage", "CA2213", Justification = "A semaphore without a wait handle has nothing to dispose.")]
internal sealed class LiveView<TMessage, TValue>(
    Func<TMessage, RecordId> keyOf,
    Func<IServiceProvider, string, CancellationToken, Task<TValue>> readAsync,
    IChannels channels,
    IServiceScopeFactory scopes,
    IHostApplicationLifetime? host,
    ILogger logger)
    : ILiveView<TValue>, IChannelHandler<TMessage>, IHostedService, IDisposable
    where TMessage : class
{
    private static readonly TimeSpan s_retryInterval = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, LiveValue<TValue>> _values = new(StringComparer.Ordinal);
    private readonly SemaphoreSlim _subscribing = new(1);
    private IAsyncDisposable? _subscription;
    private bool _isStopped;

    public IAsyncEnumerable<TValue> WatchAsync(RecordId key, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(key.Text, nameof(key));
        InputLimits.CheckKey(key.Text, "The key of a live view");
        return WatchKeyAsync(key.Text, cancellationToken);
    }

    public Task HandleAsync(TMessage message, CancellationToken cancellationToken)
    {
        try
        {
            var key = keyOf(message).Text;
            lock (_lock)
            {
                _values.GetValueOrDefault(key)?.NoteChange();
            }
        }
        catch
        {
            // A message without a key may concern any value.
            NoteChangeOfAll();
            throw;
        }

        return Task.CompletedTask;
    }

    public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken)
    {
        NoteChangeOfAll();
        return Task.CompletedTask;
    }

    public Task StartAsync(CancellationToken cancellationToken)
    {
        // A web server stops before this service does, and would wait for the endless responses.
        host?.ApplicationStopping.Register(Dispose);
        return Task.CompletedTask;
    }

    public Task StopAsync(CancellationToken cancellationToken)
    {
        Dispose();
        return Task.CompletedTask;
    }

    /// <summary>Ends all watches, including those that begin later.</summary>
    public void Dispose()
    {
        lock (_lock)
        {
            _isStopped = true;
            foreach (var value in _values.Values)
            {
                value.End();
            }

            _values.Clear();
        }
    }

    private async IAsyncEnumerable<TValue> WatchKeyAsync(string key, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        if (TryJoin(key) is not { } value)
        {
            yield break;
        }

        try
        {
            await foreach (var current in value.WatchAsync(cancellationToken).ConfigureAwait(false))
            {
                yield return current;
            }
        }
        finally
        {
            Leave(key, value);
        }
    }

    /// <summary>Counts a watcher, and starts the reads for the first one. Returns null after the stop.</summary>
    private LiveValue<TValue>? TryJoin(string key)
    {
        lock (_lock)
        {
            if (_isStopped)
            {
                return null;
            }

            if (!_values.TryGetValue(key, out var value))
            {
                value = new LiveValue<TValue>();
                _values.Add(key, value);
                _ = Background.Run(() => FollowAsync(key, value));
            }

            value.Watchers++;
            return value;
        }
    }

    private void Leave(string key, LiveValue<TValue> value)
    {
        lock (_lock)
        {
            value.Watchers--;
            if (value.Watchers == 0)
            {
                Remove(key, value, failure: null);
            }
        }
    }

    private void Remove(string key, LiveValue<TValue> value, Exception? failure)
    {
        lock (_lock)
        {
            // After a failure, later watchers of the key have a new object.
            if (_values.GetValueOrDefault(key) == value)
            {
                _values.Remove(key);
                value.End(failure);
            }
        }
    }

    private void NoteChangeOfAll()
    {
        lock (_lock)
        {
            foreach (var value in _values.Values)
            {
                value.NoteChange();
            }
        }
    }

    [SuppressMessage("Design", "CA1031", Justification = "The watchers get the exception.")]
    private async Task FollowAsync(string key, LiveValue<TValue> value)
    {
        var ending = value.Ending;
        while (!ending.IsCancellationRequested)
        {
            try
            {
                // Subscribes before the first read, so that no change is missed.
                await SubscribeAsync(ending).ConfigureAwait(false);
                await value.KeepReadingAsync(() => ReadInScopeAsync(key, ending)).ConfigureAwait(false);
            }
            catch (Exception e) when (RedisFailure.IsOutage(e))
            {
                logger.LogDebug(e, "The live view of {ValueType} waits for Redis.", typeof(TValue).Name);
                await Task.Delay(s_retryInterval, ending).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            catch (Exception e)
            {
                Remove(key, value, e);
            }
        }

        await UnsubscribeIfUnusedAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task<TValue> ReadInScopeAsync(string key, CancellationToken ending)
    {
        var scope = scopes.CreateAsyncScope();
        await using var disposal = scope.ConfigureAwait(false);
        return await readAsync(scope.ServiceProvider, key, ending).ConfigureAwait(false);
    }

    private async Task SubscribeAsync(CancellationToken ending)
    {
        await _subscribing.WaitAsync(ending).ConfigureAwait(false);
        try
        {
            _subscription ??= await channels.SubscribeAsync(this, ending).ConfigureAwait(false);
        }
        finally
        {
            _subscribing.Release();
        }
    }

    private async Task UnsubscribeIfUnusedAsync()
    {
        await _subscribing.WaitAsync().ConfigureAwait(false);
        try
        {
            if (_subscription is { } subscription && !HasValues())
            {
                _subscription = null;
                await subscription.DisposeAsync().ConfigureAwait(false);
            }
        }
        finally
        {
            _subscribing.Release();
        }
    }

    private bool HasValues()
    {
        lock (_lock)
        {
            return _values.Count > 0;
        }
    }
}
