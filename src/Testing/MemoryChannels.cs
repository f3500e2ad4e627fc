using System.Diagnostics.CodeAnalysis;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Testing;

/// <summary>Passes messages to the subscribers in all hosts. Only a full buffer loses messages.</summary>
internal sealed class MemoryChannels(MemoryState state, ChannelTypes types, ILogger<RedisChannels> logger) : IChannels
{
    public Task BroadcastAsync<T>(T message, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(message);
        cancellationToken.ThrowIfCancellationRequested();
        var type = types.Of(typeof(T));
        var payload = ChannelEnvelope.Write(type, message, Guid.CreateVersion7().ToString(), null);
        state.Change(() => state.Broadcast(type, payload));
        return Task.CompletedTask;
    }

    public Task<IAsyncDisposable> SubscribeAsync<T>(
        IChannelHandler<T> handler,
        CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(handler);
        return state.CallAsync(Subscribe, cancellationToken);

        IAsyncDisposable Subscribe()
        {
            var type = types.Of(typeof(T));
            var dispatcher = new ChannelDispatcher<T>(type, handler, state.Clock, logger);
            var subscription = new MemorySubscription(state, type, dispatcher.HandleNextAsync);
            state.Subscriptions.Add(subscription);
            return subscription;
        }
    }
}

/// <summary>Calls one handler with one message at a time.</summary>
[SuppressMessage("Usage", "CA2213", Justification = "A stuck handler may outlive the subscription.")]
internal sealed class MemorySubscription(
    MemoryState state,
    ChannelType type,
    Func<ChannelBuffer, CancellationToken, Task> handleNextAsync)
    : IAsyncDisposable
{
    private readonly CancellationTokenSource _ended = new();
    private readonly ChannelBuffer _buffer = new(type.Capacity);
    private Task _handling = Task.CompletedTask;
    private RunningWork? _work;

    public ChannelType Type => type;

    public bool IsBusy => _work is { IsAsleep: false };

    public IEnumerable<DateTimeOffset> Deadlines => _work?.Deadlines ?? [];

    public void Offer(ChannelType channel, byte[] payload)
    {
        if (channel.Channel != type.Channel)
        {
            return;
        }

        _buffer.Add(payload);
        if (_work is null)
        {
            _work = new RunningWork(state);
            state.ActiveSubscriptions.Add(this);
            _handling = Background.Run(HandleAllAsync);
        }
    }

    public async ValueTask DisposeAsync()
    {
        state.Change(() =>
        {
            state.Subscriptions.Remove(this);
            state.ActiveSubscriptions.Remove(this);
        });
        await _ended.CancelAsync().ConfigureAwait(false);
        await _handling.WaitAsync(TimeSpan.FromSeconds(5)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task HandleAllAsync()
    {
        while (state.Change(HasMoreWork))
        {
            using var work = _work!.Begin();
            await handleNextAsync(_buffer, _ended.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Returns true if another message or gap is waiting; otherwise, ends the work.</summary>
    private bool HasMoreWork()
    {
        if (_buffer.IsEmpty || _ended.IsCancellationRequested)
        {
            _work = null;
            state.ActiveSubscriptions.Remove(this);
            return false;
        }

        _work = new RunningWork(state);
        return true;
    }
}
