using System.Collections.Concurrent;
using AspireRedis.Coordination.Queue;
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
    private readonly CancellationTokenSource _outOfTime = new();
    private readonly TimeSpan _drainTimeout;
    private readonly Func<Delivered<T>, CancellationToken, Task>? _handle;
    private readonly ConcurrentQueue<Delivered<T>> _received = new();
    private readonly TestSignal _receivedSignal = new("Received");
    private readonly Dictionary<EntryOutcome, TestSignal> _signals
        = Enum.GetValues<EntryOutcome>().ToDictionary(signal => signal, signal => new TestSignal($"{signal}"));

    public RunningGroup(
        TestClient client, TestTopic<T> topic, ConsumerGroupOptions options, Func<Delivered<T>, CancellationToken, Task>? handle = null,
        DurableWriter? writer = null)
    {
        options.Validate();
        _handle = handle;
        _drainTimeout = options.DrainTimeout;
        var scopes = new ServiceCollection().AddSingleton(this).BuildServiceProvider().GetRequiredService<IServiceScopeFactory>();
        var routes = new EventRoutes([new EventHandlerRoute<T, RunningGroup<T>>(topic.Type, scopes)], options);
        var group = new GroupContext(topic.Type.Stream, routes, options, client.MarksOf(topic), client.Clock, NullLogger.Instance)
        {
            OnSettled = outcome => _signals[outcome].Raise(),
        };
        var queue = new RedisQueue(group, client.Deployment, writer ?? client.Writer, client.Defaults, client.Limiters);
        Name = group.Consumer;
        Consumer = new(group, new CuttableQueue(queue, this));
        Completion = Consumer.RunAsync(_stopping.Token, _outOfTime.Token);
    }

    /// <summary>Gets the consumer's name in Redis.</summary>
    public string Name { get; }

    /// <summary>Gets or sets whether the consumer cannot reach its queue. To the others, it then seems to have crashed.</summary>
    public bool IsCutOff { get; set; }

    /// <summary>Gets or sets whether a reply with events is lost, after which the consumer is cut off.</summary>
    public bool LosesReplies { get; set; }

    /// <summary>Gets the time by which each reply of the first partition is delayed.</summary>
    public TimeSpan Latency { get; init; }

    /// <summary>Gets whether each idle heartbeat reports a free worker, and so asks for an event.</summary>
    /// <remarks>Normally, a heartbeat does this only if it coincides with a wake-up message or a timer.</remarks>
    public bool OffersWorkerWhenIdle { get; init; }

    public Coordination.Queue.Consumer Consumer { get; }

    public IReadOnlyCollection<Delivered<T>> Received => _received;

    /// <summary>Gets the signal for each message about new work.</summary>
    public TestSignal Woken { get; } = new("Woken");

    /// <summary>Gets the signal for each heartbeat that Redis has answered.</summary>
    public TestSignal Heartbeats { get; } = new("Heartbeats");

    public Task Completion { get; }

    /// <summary>Waits until the handler has been called. It may still be running.</summary>
    public Task ReceivedAsync(int count) => _receivedSignal.WaitAsync(count);

    /// <inheritdoc cref="EntryOutcome.Handled"/>
    public Task AcknowledgedAsync(int count) => _signals[EntryOutcome.Handled].WaitAsync(count);

    /// <inheritdoc cref="EntryOutcome.Failed"/>
    public Task RetryScheduledAsync(int count) => _signals[EntryOutcome.Failed].WaitAsync(count);

    /// <inheritdoc cref="EntryOutcome.Deferred"/>
    public Task DeferredAsync(int count) => _signals[EntryOutcome.Deferred].WaitAsync(count);

    /// <inheritdoc cref="EntryOutcome.DeadLettered"/>
    public Task DeadLetteredAsync(int count) => _signals[EntryOutcome.DeadLettered].WaitAsync(count);

    /// <inheritdoc cref="EntryOutcome.Unreadable"/>
    public Task PostponedAsync(int count) => _signals[EntryOutcome.Unreadable].WaitAsync(count);

    public Task HandleAsync(T message, EventContext context, CancellationToken cancellationToken)
    {
        var delivered = new Delivered<T>(message, context);
        _received.Enqueue(delivered);
        _receivedSignal.Raise();
        return _handle?.Invoke(delivered, cancellationToken) ?? Task.CompletedTask;
    }

    /// <summary>Tells the consumer to stop. <see cref="Completion"/> completes when the consumer has stopped.</summary>
    /// <remarks>The time to stop ends with the drain timeout.</remarks>
    public Task StopAsync()
    {
        _outOfTime.CancelAfter(_drainTimeout);
        return _stopping.CancelAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        await Completion.WaitAsync(s_stopBound);
    }

    private sealed class CuttableQueue(IEventQueue queue, RunningGroup<T> group) : IEventQueue
    {
        public Task CreateAsync(CancellationToken cancellationToken) => queue.CreateAsync(cancellationToken);

        public Task WatchAsync(Action<int> wake, CancellationToken stopped) => queue.WatchAsync(wake + (_ => group.Woken.Raise()), stopped);

        public async Task<ExchangeReply> ExchangeAsync(ExchangeRequest request, CancellationToken cancellationToken)
        {
            if (group.IsCutOff)
            {
                throw new IOException("The test has cut the consumer off.");
            }
            if (group.OffersWorkerWhenIdle && request.IsIdle)
            {
                request = request with { Workers = 1 };
            }
            var reply = await queue.ExchangeAsync(request, cancellationToken);
            await Task.Delay(request.Partition == 0 ? group.Latency : TimeSpan.Zero, cancellationToken);
            if (group.LosesReplies && reply.Runs.Count > 0)
            {
                group.IsCutOff = true;
                throw new IOException("The test has lost the reply.");
            }
            if (request.Held is not null)
            {
                group.Heartbeats.Raise();
            }
            return reply;
        }
    }
}

/// <summary>The arguments of one call of a handler.</summary>
internal sealed record Delivered<T>(T Value, EventContext Context)
{
    public long DeliveryCount => Context.DeliveryCount;

    public string EventId => Context.EventId;

    public string EntryId => Context.EntryId;
}
