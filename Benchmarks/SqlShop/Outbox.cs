using System.Diagnostics;
using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Npgsql;
using Wolverine;
using Wolverine.Attributes;
using Wolverine.EntityFrameworkCore;

namespace SqlShop;

/// <summary>Both sides of the suite <c>outbox</c>. A caller saves a sale and its event, and a handler saves an invoice.</summary>
internal static class Outbox
{
    private const int Handlers = 8;

    public static void ConfigureWolverine(WolverineOptions options, IConfiguration settings)
    {
        AddContext<WolverineSalesDb>(options.Services);
        options.CodeGeneration.AlwaysUseServiceLocationFor<WolverineSalesDb>();
        // A local queue is Wolverine's shortest durable path: the event goes straight into its inbox.
        options.PublishMessage<Sold>().ToLocalQueue("invoices").MaximumParallelMessages(Handlers);
        options.Discovery.IncludeType(typeof(WolverineInvoiceHandler));
    }

    public static void MapWolverine(WebApplication app) => Map(app, async (services, sale, _) =>
    {
        var outbox = services.GetRequiredService<IDbContextOutbox<WolverineSalesDb>>();
        outbox.DbContext.Add(sale);
        await outbox.PublishAsync(new Sold(sale.Id, Key: null));
        await outbox.SaveChangesAndFlushMessagesAsync();
    });

    public static void ConfigureRedis(IServiceCollection services, NpgsqlDataSource dataSource)
    {
        using (var db = new RedisSalesDb(new DbContextOptionsBuilder<RedisSalesDb>().UseNpgsql(dataSource).Options))
        {
            db.Database.EnsureCreated();
        }

        AddContext<RedisSalesDb>(services);
        services.AddRedisCoordinationCore()
            .AddOutboxAndInbox<RedisSalesDb>("sales")
            .ConfigureEvent<Sold>(options => options.OrderingKey = sold => sold.Key)
            .AddHandler<Sold, RedisInvoiceHandler>("invoices", group => group.MaxConcurrency = Handlers);
    }

    public static void MapRedis(WebApplication app) => Map(app, (services, sale, key) =>
    {
        var db = services.GetRequiredService<RedisSalesDb>();
        db.Add(sale);
        db.Publish(new Sold(sale.Id, key));
        return db.SaveChangesAsync();
    });

    private static void AddContext<TContext>(IServiceCollection services)
        where TContext : DbContext
        => services.AddDbContextPool<TContext>(
            (provider, db) => db.UseNpgsql(provider.GetRequiredService<NpgsqlDataSource>()).EnableThreadSafetyChecks(false));

    /// <summary>Adds the endpoint that runs a round. It returns the sales per second, until the last invoice is committed.</summary>
    private static void Map(WebApplication app, Func<IServiceProvider, OutboxSale, string?, Task> sellAsync)
        => app.MapPost("/rounds", async (OutboxRound round, NpgsqlDataSource db, CancellationToken cancellationToken) =>
        {
            var clock = Stopwatch.StartNew();
            var parallel = new ParallelOptions { MaxDegreeOfParallelism = round.Callers, CancellationToken = cancellationToken };
            await Parallel.ForAsync(0, round.Sales, parallel, async (number, _) =>
            {
                await using var scope = app.Services.CreateAsyncScope();
                var key = round.IsOrdered ? $"{number % 1000}" : null;
                await sellAsync(scope.ServiceProvider, new OutboxSale(Guid.CreateVersion7()), key);
            });
            while (await CountAsync("*") < round.Sales)
            {
                await Task.Delay(25, cancellationToken);
            }

            var elapsed = clock.Elapsed;
            if (await CountAsync("distinct \"SaleId\"") != round.Sales)
            {
                throw new InvalidOperationException("A sale has several invoices.");
            }

            return round.Sales / elapsed.TotalSeconds;

            async Task<long> CountAsync(string what)
                => (await db.QueryAsync(row => row.GetInt64(0), $"select count({what}) from invoices"))[0];
        });
}

public static class WolverineInvoiceHandler
{
    [Transactional]
    public static void Handle(Sold sold, WolverineSalesDb db) => db.Add(new OutboxInvoice(Guid.CreateVersion7(), sold.SaleId));
}

internal sealed class RedisInvoiceHandler(RedisSalesDb db) : IEventHandler<Sold>
{
    public Task HandleAsync(Sold message, EventContext context, CancellationToken cancellationToken)
        => context.CommitAsync(
            db, async () => await db.AddAsync(new OutboxInvoice(Guid.CreateVersion7(), message.SaleId)), cancellationToken);
}

public sealed record OutboxRound(int Callers, int Sales, bool IsOrdered);

public sealed record Sold(Guid SaleId, string? Key);

public sealed record OutboxSale(Guid Id);

public sealed record OutboxInvoice(Guid Id, Guid SaleId);

public abstract class SalesDb(DbContextOptions options) : DbContext(options)
{
    protected override void OnModelCreating(ModelBuilder modelBuilder)
    {
        modelBuilder.Entity<OutboxSale>().ToTable("sales");
        modelBuilder.Entity<OutboxInvoice>().ToTable("invoices");
    }
}

public sealed class WolverineSalesDb(DbContextOptions<WolverineSalesDb> options) : SalesDb(options)
{
    // Lets EF Core write a sale and its event in one round trip.
    protected override void OnModelCreating(ModelBuilder modelBuilder)
        => base.OnModelCreating(modelBuilder.MapWolverineEnvelopeStorage("wolverine_outbox"));
}

public sealed class RedisSalesDb(DbContextOptions<RedisSalesDb> options) : SalesDb(options)
{
    protected override void OnModelCreating(ModelBuilder modelBuilder) => base.OnModelCreating(modelBuilder.AddOutboxAndInbox());
}
