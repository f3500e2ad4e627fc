using AspireRedis.Coordination;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Transactions;

/// <summary>Increments a JSON record and publishes an event: in a transaction, or with a hand-written script.</summary>
internal sealed class TransactionClient(string connectionString) : IAsyncDisposable
{
    private static readonly string s_script
        = new StreamReader(typeof(Counter).Assembly.GetManifestResourceStream($"{typeof(Counter).Namespace}.increment.lua")!).ReadToEnd();

    private readonly ServiceProvider _services = new ServiceCollection().AddLogging()
        .AddSingleton<IConfiguration>(
            new ConfigurationBuilder().AddInMemoryCollection([new("ConnectionStrings:redis", connectionString)]).Build())
        .AddRedisCoordinationCore().Configure(options => options.Durability = Durability.Memory).Services.BuildServiceProvider();

    private int _maxRuns;

    /// <summary>Gets the highest number of times that the function of one call has run.</summary>
    public int MaxRuns => _maxRuns;

    public IRedisStore Store => field ??= _services.GetRequiredService<IRedisStore>();

    public IDatabase Database { get; } = ConnectionMultiplexer.Connect(connectionString).GetDatabase();

    public async Task AddAsync(string id)
    {
        var runs = 0;
        await Store.TransactAsync(async tx =>
        {
            runs++;
            var counter = new Counter(((await tx.GetAsync<Counter>(id))?.Value ?? 0) + 1);
            tx.Set(id, counter);
            tx.Publish(new Counted(id, counter.Value));
        });
        for (var known = _maxRuns; runs > known; known = _maxRuns)
        {
            Interlocked.CompareExchange(ref _maxRuns, runs, known);
        }
    }

    public Task AddByScriptAsync(string id) => Database.ScriptEvaluateAsync(s_script, [$"bare:{id}", "bare-events"],
    [
        "event_id", Guid.CreateVersion7().ToString(), "event_type", "counted", "schema_version", 1,
        "occurred_at", DateTime.UtcNow.ToString("O"), "id", id,
    ]);

    public async ValueTask DisposeAsync()
    {
        await _services.DisposeAsync();
        await Database.Multiplexer.DisposeAsync();
    }
}

internal sealed record Counter(long Value);

internal sealed record Counted(string Id, long Value);
