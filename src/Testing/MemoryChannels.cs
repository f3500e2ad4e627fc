using AspireRedis.Coordination;
using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Testing;

/// <summary>Passes messages to the subscribers in all hosts. No message is lost, so there are no gaps.</summary>
internal sealed class MemoryChannels(MemoryState state, ChannelTypes types, ILogger<RedisChannels> logger) : IChannels
{
    public Task SendAsync<T>(T message, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(message);
        cancellationToken.ThrowIfCancellationRequested();
        var type = types.Of(typeof(T));
        var payload = ChannelEnvelope.Write(type, message, Guid.CreateVersion7().ToString(), null);
        state.Change(() => state.Subscriptions.ForEach(subscription => subscription.Offer(type, payload)));
        return Task.CompletedTask;
    }

    public Task<IAsyncDisposable> SubscribeAsync<T>(IChannelHandler<T> handler, CancellationToken cancellationToken = default)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(handler);
        return state.CallAsync<IAsyncDisposable>(() =>
        {
            state.Subscriptions.Add(new(state, types.Of(typeof(T)), (message, token) => handler.HandleAsync((T)message, token), logger));
            return state.Subscriptions[^1];
        }, cancellationToken);
    }
}

/// <summary>Calls one handler with one message at a time.</summary>
[System.Diagnostics.CodeAnalysis.SuppressMessage("Usage", "CA2213", Justification = "A stuck handler may outlive the subscription.")]
internal sealed class MemorySubscription(
    MemoryState state, ChannelType type, Func<object, CancellationToken, Task> handleAsync, ILogger logger) : IAsyncDisposable
{
    private readonly CancellationTokenSource _ended = new();
    private Task _last = Task.CompletedTask;
    private int _unhandled;

    public ChannelType Type => type;

    public bool IsBusy => _unhandled > 0;

    public void Offer(ChannelType channel, byte[] payload)
    {
        if (channel.Channel == type.Channel)
        {
            var previous = _last;
            _unhandled++;
            _last = Background.Run(() => HandleAsync(previous, payload));
        }
    }

    public async ValueTask DisposeAsync()
    {
        state.Change(() => state.Subscriptions.Remove(this));
        await _ended.CancelAsync().ConfigureAwait(false);
        await _last.WaitAsync(TimeSpan.FromSeconds(5)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task HandleAsync(Task previous, byte[] payload)
    {
        try
        {
            await previous.ConfigureAwait(false);
            _ended.Token.ThrowIfCancellationRequested();
            await handleAsync(ChannelEnvelope.Read(type, payload).Message, _ended.Token).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            logger.Log(_ended.IsCancellationRequested ? LogLevel.Debug : LogLevel.Error, e, "A handler of {Channel} failed.", type.Name);
        }
        state.Change(() => _unhandled--);
    }
}
