using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Contains the helpers of <see cref="HandlerCases"/> and <see cref="HandlerTimingCases"/>.</summary>
public abstract class HandlerTestBase(IRedisFixture redis)
{
    private protected readonly string _name = $"h{Guid.NewGuid():N}";

    private protected string ConnectionString => redis.ConnectionString;

    private protected string Stream => $"events:{_name}:{{default}}";

    private protected Task UntilHandledAsync(TestHost host, Func<bool> condition)
        => Eventually.TrueAsync(async () => condition() && await host.Database.PendingAsync(Stream, "g") == 0, "all events are handled");

    private protected Task<TestHost> StartAsync(Script script, Partitions? partitions = null, Action<RedisCoordinationBuilder>? more = null)
        => TestHost.StartAsync(redis.ConnectionString, app =>
        {
            app.Named(_name, partitions).Services.AddSingleton(script);
            app.AddHandler<Credited, Handler>("g", group => (group.RetryDelay, group.MaxDeliveries) = (TimeSpan.FromMilliseconds(5), 5));
            more?.Invoke(app);
        });

    /// <summary>The behaviour of the <see cref="Handler"/> in one test.</summary>
    private protected sealed record Script(Func<Handler, Credited, EventContext, Task> Handle)
    {
        public Func<EventContext, Task> GiveUp { get; init; } = _ => Task.CompletedTask;

        public Action<EventContext>? Audit { get; init; }

        public int Returns { get; set; }
    }

    private protected sealed class Handler(Script script)
        : IEventHandler<Credited>, IEventHandler<Audited>, IGiveUpHandler<Credited>, IDisposable
    {
        public bool IsDisposed { get; private set; }

        public Task HandleAsync(Credited message, EventContext context, CancellationToken cancellationToken)
        {
            var task = script.Handle(this, message, context);
            script.Returns++;
            return task;
        }

        public Task HandleAsync(Audited message, EventContext context, CancellationToken cancellationToken)
            => Task.Run(() => script.Audit!(context), cancellationToken);

        public Task HandleGiveUpAsync(Credited message, EventContext context, string reason, CancellationToken cancellationToken)
            => script.GiveUp(context);

        public void Dispose() => IsDisposed = true;
    }
}
