using System.Collections.Concurrent;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Runs one consumer in a group, and records the events that its handler receives.</summary>
internal sealed class RunningGroup<T> : IStreamHandler<T>, IAsyncDisposable
    where T : class
{
    private static readonly TimeSpan s_stopBound = TimeSpan.FromSeconds(60);

    private readonly CancellationTokenSource _stopping = new();
    private readonly Func<StreamMessage<T>, CancellationToken, Task<HandlerResult>> _handle;
    private readonly ConcurrentQueue<StreamMessage<T>> _received = new();

    public RunningGroup(
        TestClient client, StreamTopic<T> topic, ConsumerGroupOptions<T> options,
        Func<StreamMessage<T>, CancellationToken, Task<HandlerResult>>? handle = null, DurableWriter? writer = null)
    {
        _handle = handle ?? ((_, _) => Task.FromResult(HandlerResult.Handled));
        Completion = client.CreateGroup(topic, options, this, writer).RunAsync(_stopping.Token);
    }

    public IReadOnlyCollection<StreamMessage<T>> Received => _received;

    public Task Completion { get; }

    public Task<HandlerResult> HandleAsync(StreamMessage<T> message, CancellationToken cancellationToken)
    {
        _received.Enqueue(message);
        return _handle(message, cancellationToken);
    }

    /// <summary>Tells the consumer to stop. <see cref="Completion"/> completes when the consumer has stopped.</summary>
    public Task StopAsync() => _stopping.CancelAsync();

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await Completion.WaitAsync(s_stopBound);
        _stopping.Dispose();
    }
}
