using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Support;

[RedisName("account")]
public sealed record Account(long Balance);

[RedisName("credited")]
public sealed record Credited(string AccountId, long Amount = 1);

[RedisName("audited")]
public sealed record Audited(string Note);

/// <summary>Starts the hosts of one test, and stops them at its end. Each test decides what their handlers and jobs do.</summary>
public abstract class TestHosts : IAsyncLifetime
{
    protected const string Stream = "events:credited";

    private readonly List<IHost> _hosts = [];

    // Several tests use one server. With one name, each would count as a new release of the others.
    private readonly string _application = $"tests-{Guid.NewGuid():N}";

    protected IRedisStore Store => Get<IRedisStore>();

    protected IEventPublisher Events => Get<IEventPublisher>();

    protected ILeaseProvider Leases => Get<ILeaseProvider>();

    protected Func<Credited, EventContext, CancellationToken, Task> OnEvent { get; set; } = (_, _, _) => Task.CompletedTask;

    protected Func<string, Task> OnGiveUp { get; set; } = _ => Task.CompletedTask;

    protected Func<CancellationToken, Task> OnJob { get; set; } = _ => Task.CompletedTask;

    /// <summary>Gets or sets a value indicating whether later hosts start although the release check would refuse them.</summary>
    protected bool ReleaseCheckOnlyWarns { get; set; }

    protected ConcurrentQueue<(Credited Event, EventContext Context)> Deliveries { get; } = [];

    protected ConcurrentQueue<string> Notes { get; } = [];

    protected ConcurrentQueue<DateTimeOffset> Occurrences { get; } = [];

    public virtual ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_hosts.Select(host => host.StopAsync()));
        _hosts.ForEach(host => host.Dispose());
        GC.SuppressFinalize(this);
    }

    /// <summary>Chooses the deployment, after the application has added its services.</summary>
    protected abstract void Connect(HostApplicationBuilder builder);

    /// <summary>Returns a service of the host that started first.</summary>
    protected T Get<T>()
        where T : notnull => _hosts[0].Services.GetRequiredService<T>();

    protected async Task<IHost> StartAsync(Action<RedisCoordinationBuilder>? configure = null)
    {
        var builder = TestHost.CreateBuilder(name: _application);
        builder.Services.AddSingleton(this);
        var redis = builder.AddRedisCoordination().NamedAfterHost();
        if (ReleaseCheckOnlyWarns)
        {
            redis.Configure(options => options.ReleaseCheckOnlyWarns = true);
        }

        configure?.Invoke(redis);
        Connect(builder);
        var host = builder.Build();
        _hosts.Add(host);
        try
        {
            await host.StartAsync();
        }
        catch
        {
            // A host that has not started cannot stop.
            _hosts.Remove(host);
            host.Dispose();
            throw;
        }
        return host;
    }

    /// <summary>Stops a host before the test ends.</summary>
    protected async Task StopAndDisposeAsync(IHost host)
    {
        _hosts.Remove(host);
        using (host)
        {
            await host.StopAsync();
        }
    }

    /// <summary>Starts a host, and returns its store.</summary>
    protected async Task<IRedisStore> StoreAsync(Action<RedisCoordinationBuilder>? configure = null)
        => (await StartAsync(configure)).Services.GetRequiredService<IRedisStore>();

    protected Task<IHost> StartHandlerAsync(Action<ConsumerGroupOptions>? configure = null)
        => StartAsync(redis => redis.AddHandler<Credited, Handler>("bank", configure));

    protected async Task<long?> BalanceAsync(string id = "ann") => (await Store.GetAsync<Account>(id))?.Balance;

    protected Task CreditAsync(IRedisStore? store = null, RedisTransactionOptions? options = null)
        => (store ?? Store).TransactAsync(tx => CreditAsync(tx), options);

    protected static Task CreditAsync(EventContext context) => context.CommitAsync(tx => CreditAsync(tx));

    protected static async Task CreditAsync(IRedisTransaction tx, string id = "ann", long amount = 1)
        => tx.Set(id, new Account(((await tx.GetAsync<Account>(id))?.Balance ?? 0) + amount));

    public sealed class Handler(TestHosts test) : IEventHandler<Credited>, IGiveUpHandler<Credited>, IChannelHandler<Audited>, IRecurringJob
    {
        public Task HandleAsync(Credited message, EventContext context, CancellationToken cancellationToken)
        {
            test.Deliveries.Enqueue((message, context));
            return test.OnEvent(message, context, cancellationToken);
        }

        public Task HandleGiveUpAsync(Credited message, EventContext context, string reason, CancellationToken cancellationToken)
            => test.OnGiveUp(reason);

        public async Task HandleAsync(Audited message, CancellationToken cancellationToken)
        {
            await Task.Yield();
            test.Notes.Enqueue(message.Note == "poison" ? throw new IOException() : message.Note);
        }

        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        {
            test.Occurrences.Enqueue(context.Occurrence);
            return test.OnJob(cancellationToken);
        }
    }
}
