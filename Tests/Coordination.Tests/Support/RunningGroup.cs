using System.Collections.Concurrent;
using AspireRedis.Coordination.Streams.Consuming;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Runs one consumer of a group without a host, and records the events that its handler receives.</summary>
/// <remarks>Methods such as <see cref="AcknowledgedAsync"/> wait until a step has happened at least a number of times in total.</remarks>
internal sealed class RunningGroup<T> : IEventHandler<T>, IAsyncDisposable
    where T : class
{
    private static readonly TimeSpan s_stopBound = TimeSpan.FromSeconds(60);

    private readonly CancellationTokenSource _stopping = new();
    private readonly Func<Delivered<T>, CancellationToken, Task>? _handle;
    private readonly ConcurrentQueue<Delivered<T>> _received = new();
    private readonly TestSignal _receivedSignal = new("Received");
    private readonly Dictionary<ConsumerSignal, TestSignal> _signals
        = Enum.GetValues<ConsumerSignal>().ToDictionary(signal => signal, signal => new TestSignal($"{signal}"));

    public RunningGroup(
        TestClient client, TestTopic<T> topic, ConsumerGroupOptions options, Func<Delivered<T>, CancellationToken, Task>? handle = null,
        DurableWriter? writer = null)
    {
        options.Validate();
        _handle = handle;
        var scopes = new ServiceCollection().AddSingleton(this).BuildServiceProvider().GetRequiredService<IServiceScopeFactory>();
        var group = new ConsumerGroup(
            client.Deployment, topic.Type.Stream, [EventRoute.To<T, RunningGroup<T>>(topic.Type, scopes)], options,
            writer ?? client.Writer, client.Defaults, client.Limiters, client.MarksOf(topic), client.Clock, NullLogger.Instance)
        {
            OnSignal = signal => _signals[signal].Raise(),
        };
        Completion = group.RunAsync(_stopping.Token);
    }

    public IReadOnlyCollection<Delivered<T>> Received => _received;

    public Task Completion { get; }

    /// <summary>Waits until the handler has been called. It may still be running.</summary>
    public Task ReceivedAsync(int count) => _receivedSignal.WaitAsync(count);

    /// <inheritdoc cref="ConsumerSignal.Acknowledged"/>
    public Task AcknowledgedAsync(int count) => _signals[ConsumerSignal.Acknowledged].WaitAsync(count);

    /// <inheritdoc cref="ConsumerSignal.RetryScheduled"/>
    public Task RetryScheduledAsync(int count) => _signals[ConsumerSignal.RetryScheduled].WaitAsync(count);

    /// <inheritdoc cref="ConsumerSignal.DeadLettered"/>
    public Task DeadLetteredAsync(int count) => _signals[ConsumerSignal.DeadLettered].WaitAsync(count);

    /// <inheritdoc cref="ConsumerSignal.Postponed"/>
    public Task PostponedAsync(int count) => _signals[ConsumerSignal.Postponed].WaitAsync(count);

    public Task HandleAsync(T message, EventContext context, CancellationToken cancellationToken)
    {
        var delivered = new Delivered<T>(message, context);
        _received.Enqueue(delivered);
        _receivedSignal.Raise();
        return _handle?.Invoke(delivered, cancellationToken) ?? Task.CompletedTask;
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

/// <summary>The arguments of one call of a handler.</summary>
internal sealed record Delivered<T>(T Value, EventContext Context)
{
    public long DeliveryCount => Context.DeliveryCount;

    public string EventId => Context.EventId;

    public string EntryId => Context.EntryId;
}
