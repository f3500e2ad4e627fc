using System.Diagnostics;
using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Npgsql;
using Wolverine;
using Wolverine.Attributes;
using Wolverine.EntityFrameworkCore;
using Wolverine.Postgresql;
using Wolverine.RabbitMQ;

namespace SqlShop;

/// <summary>All sides of the suite <c>outbox</c>. A caller saves a sale and its event, and a handler saves an invoice.</summary>
internal static class Outbox
{
    private const int Handlers = 8;
    private const string Queue = "invoices";

    /// <summary>Configures Wolverine's shortest durable path: the event goes straight into the inbox of the same service.</summary>
    public static void ConfigureLocalQueue(WolverineOptions options, IConfiguration settings)
    {
        ConfigureWolverine(options);
        options.PublishMessage<Sold>().ToLocalQueue(Queue).MaximumParallelMessages(Handlers);
    }

    public static void ConfigurePostgresQueue(WolverineOptions options, IConfiguration settings)
    {
        ConfigureWolverine(options);
        options.PublishMessage<Sold>().ToPostgresqlQueue(Queue);
        options.ListenToPostgresqlQueue(Queue)
            .PollingInterval(TimeSpan.FromMilliseconds(50))
            .MaximumMessagesToReceive(200)
            .UseDurableInbox()
            .MaximumParallelMessages(Handlers);
    }

    public static void ConfigureRabbitMq(WolverineOptions options, IConfiguration settings)
    {
        ConfigureWolverine(options);
        options.UseRabbitMq(new Uri(settings.GetConnectionString("rabbitmq")!))
            .ConfigureChannelCreation(channel =>
            {
                // Without confirmations, the outbox would delete an event that the broker can still lose.
                channel.PublisherConfirmationsEnabled = true;
                channel.PublisherConfirmationTrackingEnabled = true;
            })
            .AutoProvision();
        options.PublishMessage<Sold>().ToRabbitQueue(Queue).UseDurableOutbox();
        options.ListenToRabbitQueue(Queue).UseDurableInbox().MaximumParallelMessages(Handlers);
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
            .Configure(options => options.ApplicationName = "SqlShop")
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

    private static void ConfigureWolverine(WolverineOptions options)
    {
        WolverineSalesDb.Schema = Plumbing.SchemaOf(options.ServiceName);
        AddContext<WolverineSalesDb>(options.Services);
        options.CodeGeneration.AlwaysUseServiceLocationFor<WolverineSalesDb>();
        options.Discovery.IncludeType(typeof(WolverineInvoiceHandler));
    }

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

[RedisName("sold")]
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
    /// <summary>Gets or sets the schema of Wolverine's tables, which differs for each role.</summary>
    public static string? Schema { get; set; }

    // Lets EF Core write a sale and its event in one round trip.
    protected override void OnModelCreating(ModelBuilder modelBuilder)
        => base.OnModelCreating(modelBuilder.MapWolverineEnvelopeStorage(Schema));
}

public sealed class RedisSalesDb(DbContextOptions<RedisSalesDb> options) : SalesDb(options)
{
    protected override void OnModelCreating(ModelBuilder modelBuilder) => base.OnModelCreating(modelBuilder.AddOutboxAndInbox());
}
