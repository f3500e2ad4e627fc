using AspireRedis.Testing;
using Microsoft.EntityFrameworkCore.Storage;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.EntityFrameworkCore.Tests.Support;

/// <summary>An instance of an application with pooled contexts, an outbox and an inbox.</summary>
/// <remarks>Its relay does not poll during a test, so an event arrives only if something wakes the relay.</remarks>
public sealed class App : IAsyncDisposable
{
    public const string Stream = "events:numbered";

    private readonly TaskCompletionSource _relayHasRead = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private IHost _host = null!;

    /// <summary>Gets the Redis in memory, unless there is a <see cref="RedisConnection"/>.</summary>
    public InMemoryRedis Redis { get; init; } = new(new TestClock());

    public string OutboxName { get; init; } = "ledger";

    public string? RedisConnection { get; init; }

    /// <summary>Gets a value indicating whether the contexts have a retrying execution strategy.</summary>
    public bool Retries { get; init; }

    public Action<RedisCoordinationBuilder>? Configure { get; init; }

    public Action<OutboxOptions>? ConfigureOutbox { get; init; }

    /// <summary>Gets the handler of <see cref="Numbered"/>; null for no consumer group.</summary>
    public Func<Numbered, EventContext, Ledger, Task>? Handle { get; init; }

    public Func<EventContext, Ledger, Task> GiveUp { get; init; } = (_, _) => Task.CompletedTask;

    public SqlFaults Faults { get; } = new();

    public LogLines Log { get; } = new();

    public IEnumerable<long> Numbers => Redis.Published<Numbered>().Select(published => published.Number);

    /// <summary>Gets the warnings and errors of the outbox.</summary>
    public IEnumerable<string> Problems => Log.Lines
        .Where(line => line is { Category: "AspireRedis.EntityFrameworkCore.Outbox", Level: >= LogLevel.Warning })
        .Select(line => line.Text);

    /// <summary>A handler that notes each event in its final commit.</summary>
    public static Task<bool> NoteAsync(Numbered message, EventContext context, Ledger ledger)
        => context.CommitAsync(ledger, () => AddNoteAsync(ledger, message.Number));

    public static Task AddNoteAsync(Ledger ledger, long number) => ledger.AddAsync(new Note { Number = number }).AsTask();

    public async Task StartAsync(TestDatabase database)
    {
        var builder = TestHost.CreateBuilder(RedisConnection);
        builder.ConfigureContainer(new DefaultServiceProviderFactory(new() { ValidateScopes = true, ValidateOnBuild = true }));
        builder.Logging.AddProvider(Log).AddFilter("AspireRedis.EntityFrameworkCore", LogLevel.Debug);
        var redis = builder.Services.AddRedisCoordinationCore().NamedAfterHost()
            .ConfigureEvent<Numbered>(options => options.OrderingKey = numbered => numbered.Key)
            .AddOutboxAndInbox<Ledger>(OutboxName, options =>
            {
                options.PollInterval = TimeSpan.FromDays(1);
                ConfigureOutbox?.Invoke(options);
            });
        if (Handle is not null)
        {
            redis.AddHandler<Numbered, Handler>("notes");
        }

        Configure?.Invoke(redis);
        builder.Services.AddDbContextFactory<Billing>(database.Use);
        builder.Services.AddSingleton(_ => new Owner(this)).AddPooledDbContextFactory<Ledger>(options =>
        {
            database.Use(options);
            options.AddInterceptors(Faults);
            if (Retries)
            {
                options.ReplaceService<IExecutionStrategyFactory, RetryingStrategy>();
            }
        });
        if (RedisConnection is null)
        {
            builder.Services.UseInMemoryRedis(Redis);
        }

        _host = builder.Build();
        await using (var ledger = Open())
        {
            await ledger.Database.EnsureCreatedAsync();
        }

        Faults.AfterQuery = sql => _ = SqlFaults.ReadsNewRows(sql) && _relayHasRead.TrySetResult();
        await _host.StartAsync();
    }

    /// <summary>Waits until this instance runs the relay, and the relay has read the outbox.</summary>
    public Task RelayStartedAsync() => _relayHasRead.Task.WaitAsync(Eventually.DefaultBound);

    public T Get<T>()
        where T : notnull
        => _host.Services.GetRequiredService<T>();

    public Ledger Open() => Get<IDbContextFactory<Ledger>>().CreateDbContext();

    public async Task SaveAsync(Action<Ledger> change)
    {
        await using var ledger = Open();
        change(ledger);
        await ledger.SaveChangesAsync();
    }

    public Task PublishAsync(long number, string key = "a") => SaveAsync(ledger => ledger.Publish(new Numbered(key, number)));

    public async Task<List<T>> ReadAsync<T>(Func<Ledger, IQueryable<T>> query)
    {
        await using var ledger = Open();
        return await query(ledger).ToListAsync();
    }

    public async Task ExecuteAsync(string sql)
    {
        await using var ledger = Open();
        await ledger.Database.ExecuteSqlRawAsync(sql);
    }

    public int CountLogLines(string text) => Log.Lines.Count(line => line.Text.Contains(text, StringComparison.Ordinal));

    public Task<List<long>> NotesAsync() => ReadAsync(ledger => ledger.Notes.OrderBy(note => note.Id).Select(note => note.Number));

    public Task OutboxIsEmptyAsync()
        => Eventually.TrueAsync(async () => await ReadAsync(ledger => ledger.Outbox.Select(row => row.Id)) is [], "the outbox is empty");

    public async Task<HealthReportEntry> HealthAsync()
        => (await Get<HealthCheckService>().CheckHealthAsync()).Entries[$"outbox:{OutboxName}"];

    public async ValueTask DisposeAsync()
    {
        await _host.StopAsync();
        await ((IAsyncDisposable)_host).DisposeAsync();
    }

    // The container would dispose the application itself.
    private sealed record Owner(App App);

    private sealed class Handler(Owner owner, Ledger ledger) : IEventHandler<Numbered>, IGiveUpHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
            => owner.App.Handle!(message, context, ledger);

        public Task HandleGiveUpAsync(Numbered message, EventContext context, string reason, CancellationToken cancellationToken)
            => owner.App.GiveUp(context, ledger);
    }
}

/// <summary>Gives each test a database, and stops the test's applications.</summary>
public abstract class SqlTestBase(TestDatabase database) : IAsyncLifetime
{
    private readonly List<App> _apps = [];

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        await StopAppsAsync();
        database.Dispose();
        GC.SuppressFinalize(this);
    }

    /// <summary>Starts an instance. The first one runs the relay.</summary>
    protected async Task<App> StartAsync(App? app = null)
    {
        app ??= new App();
        await app.StartAsync(database);
        _apps.Add(app);
        await _apps[0].RelayStartedAsync();
        return app;
    }

    protected async Task StopAppsAsync()
    {
        foreach (var app in _apps)
        {
            await app.DisposeAsync();
        }

        _apps.Clear();
    }
}
