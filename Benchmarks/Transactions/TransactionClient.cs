using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Transactions;

/// <summary>Increments JSON records and publishes an event: in a transaction, or with a hand-written script.</summary>
internal sealed class TransactionClient(string connectionString) : IAsyncDisposable
{
    private static readonly string s_script
        = new StreamReader(typeof(Counter).Assembly.GetManifestResourceStream($"{typeof(Counter).Namespace}.increment.lua")!).ReadToEnd();

    private readonly ServiceProvider _services = new ServiceCollection().AddLogging()
        .AddSingleton<IConfiguration>(
            new ConfigurationBuilder().AddInMemoryCollection([new("ConnectionStrings:redis", connectionString)]).Build())
        .AddRedisCoordinationCore().NamedAfterHost().Services.BuildServiceProvider();

    private int _maxRuns;

    /// <summary>Gets the highest number of times that the function of one call has run.</summary>
    public int MaxRuns => _maxRuns;

    public IRedisStore Store => field ??= _services.GetRequiredService<IRedisStore>();

    public IDatabase Database { get; } = ConnectionMultiplexer.Connect(connectionString).GetDatabase();

    /// <summary>Reads and increments the counters in the given order.</summary>
    public async Task AddAsync(params string[] ids)
    {
        var runs = 0;
        await Store.TransactAsync(async tx =>
        {
            runs++;
            var value = 0L;
            foreach (var id in ids)
            {
                var counter = await tx.GetAsync<Counter>(id);
                value = (counter?.Value ?? 0) + 1;
                tx.Set(id, new Counter(value));
            }
            tx.Publish(new Counted(ids[^1], value));
        });
        for (var known = _maxRuns; runs > known; known = _maxRuns)
        {
            Interlocked.CompareExchange(ref _maxRuns, runs, known);
        }
    }

    public Task AddByScriptAsync(params string[] ids)
        => Database.ScriptEvaluateAsync(s_script, ["bare-events", .. ids.Select(id => (RedisKey)$"bare:{id}")],
        [
            "event_id", Guid.CreateVersion7().ToString(), "event_type", "counted", "schema_version", 1,
            "occurred_at", DateTime.UtcNow.ToString("O"), "id", ids[^1],
        ]);

    public async ValueTask DisposeAsync()
    {
        await _services.DisposeAsync();
        await Database.Multiplexer.DisposeAsync();
    }
}

[RedisName("counter")]
internal sealed record Counter(long Value);

[RedisName("counted")]
internal sealed record Counted(string Id, long Value);
