using System.ComponentModel.DataAnnotations;
using System.ComponentModel.DataAnnotations.Schema;
using System.Diagnostics;
using Microsoft.EntityFrameworkCore;
using Npgsql;
using Wolverine;
using Wolverine.EntityFrameworkCore;

namespace SqlShop;

/// <summary>The peer of <c>tx.chain</c>. A chain increments a counter and publishes an event, whose handler increments a total.</summary>
internal static class Chain
{
    private const string SumOfTotals = "select sum(value)::bigint from totals";
    private const string Unhandled = "select count(*) from wolverine_chain.wolverine_incoming_envelopes where status <> 'Handled'";

    public static void Configure(WolverineOptions options, IConfiguration settings)
    {
        options.Services.AddDbContextPool<ChainDb>(
            (services, db) => db.UseNpgsql(services.GetRequiredService<NpgsqlDataSource>()).EnableThreadSafetyChecks(false));
        // The handler runs in this process, so its events go straight into the durable inbox.
        options.PublishMessage<Counted>().ToLocalQueue("totals");
        options.Discovery.IncludeType(typeof(TotalHandler));
        options.BatchMessagesOf<Counted>(batch =>
        {
            batch.BatchSize = 100;
            batch.TriggerTime = TimeSpan.FromMilliseconds(20);
        });
    }

    public static void Map(WebApplication app) => app.MapPost("/rounds", MeasureAsync);

    /// <summary>Returns the chains per second, including the time until all events are handled.</summary>
    private static async Task<double> MeasureAsync(
        ChainRound round, IServiceScopeFactory scopes, NpgsqlDataSource db, CancellationToken cancellationToken)
    {
        var before = await QueryAsync(SumOfTotals);
        var clock = Stopwatch.StartNew();
        var chains = 0;
        await Task.WhenAll(Enumerable.Range(0, round.Callers).Select(_ => Task.Run(CallAsync, cancellationToken)));
        while (await QueryAsync(Unhandled) > 0)
        {
            await Task.Delay(10, cancellationToken);
        }
        var elapsed = clock.Elapsed;
        var counted = await QueryAsync(SumOfTotals) - before;
        if (counted != chains)
        {
            throw new InvalidOperationException($"The handler has counted {counted} of {chains} chains.");
        }
        return chains / elapsed.TotalSeconds;

        async Task CallAsync()
        {
            while (clock.Elapsed < round.Length)
            {
                if (await TryCountAsync(scopes, Random.Shared.Next(round.Records)))
                {
                    Interlocked.Increment(ref chains);
                }
            }
        }

        async Task<long> QueryAsync(string sql) => (await db.QueryAsync(row => row.GetInt64(0), sql))[0];
    }

    /// <summary>Returns false if another caller has changed the counter in the meantime.</summary>
    private static async Task<bool> TryCountAsync(IServiceScopeFactory scopes, int id)
    {
        await using var scope = scopes.CreateAsyncScope();
        var outbox = scope.ServiceProvider.GetRequiredService<IDbContextOutbox<ChainDb>>();
        var counter = await outbox.DbContext.Counters.FindAsync(id);
        counter!.Value++;
        await outbox.PublishAsync(new Counted(id, counter.Value));
        try
        {
            await outbox.DbContext.SaveChangesAsync();
        }
        catch (DbUpdateConcurrencyException)
        {
            return false;
        }
        await outbox.FlushOutgoingMessagesAsync();
        return true;
    }
}

public static class TotalHandler
{
    /// <summary>Changes a whole batch with one statement. It locks the rows in the order of their ids, which prevents deadlocks.</summary>
    public static Task Handle(Counted[] events, NpgsqlDataSource db) => db.QueryAsync(_ => true, """
        insert into totals select id, count(*) from unnest($1) id group by id order by id
        on conflict (id) do update set value = totals.value + excluded.value
        """, Array.ConvertAll(events, counted => counted.Id));
}

public sealed record ChainRound(int Callers, int Records, TimeSpan Length);

public sealed record Counted(int Id, long Value);

[Table("counters")]
public sealed class Counter
{
    [Column("id")]
    public int Id { get; set; }

    [Column("value")]
    [ConcurrencyCheck]
    public long Value { get; set; }
}

public sealed class ChainDb(DbContextOptions<ChainDb> options) : DbContext(options)
{
    public DbSet<Counter> Counters => Set<Counter>();

    // Lets EF Core write a counter and its event in one round trip.
    protected override void OnModelCreating(ModelBuilder modelBuilder) => modelBuilder.MapWolverineEnvelopeStorage("wolverine_chain");
}
