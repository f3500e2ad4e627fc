using Microsoft.EntityFrameworkCore;

namespace AspireRedis.UpgradeService.Parts;

[RedisName("sold")]
internal sealed record Sold(string Sale);

internal sealed record Invoice(int Id, string Sale, string User);

[RedisName("refund")]
internal sealed record Refund(string? Invoice = null);

internal sealed class Books(DbContextOptions<Books> options) : DbContext(options)
{
    public DbSet<Invoice> Invoices => Set<Invoice>();

    protected override void OnModelCreating(ModelBuilder modelBuilder) => modelBuilder.AddOutboxAndInbox();
}

/// <summary>
/// The outbox and the inbox, in tables that the first release creates. Rows of each kind wait in the outbox, and a handler and a step
/// are killed after their commits. The name of a sale says what happens to it in the first life.
/// </summary>
internal sealed class Sql : Part
{
    private static readonly string[] s_early = ["done", "hangs", "commits-and-hangs"];
    private static readonly string[] s_unpublished = ["unpublished-1", "unpublished-2", "unpublished-3"];

    public static Task CreateTablesAsync() => WithBooksAsync(books => books.Database.EnsureCreatedAsync());

    public static Task AddUnpublishedAsync() => SaveAsync(books =>
    {
        Array.ForEach(s_unpublished, sale => books.Publish(new Sold(sale), eventId: sale));
        books.Schedule(new Sold("scheduled"), TimeSpan.FromSeconds(1));
        books.CancelScheduled<Sold>("cancelled");
        books.Start("unpublished", new Refund());
    });

    public static Task SellAsync(params string[] sales)
        => SaveAsync(books => Array.ForEach(sales, sale => books.Publish(new Sold(sale), eventId: sale)));

    /// <summary>Returns the sales of the invoices, in the order in which they were written.</summary>
    public static Task<List<string>> ListInvoicesAsync(string prefix = "") => WithBooksAsync(books => books.Invoices
        .Where(invoice => invoice.Sale.StartsWith(prefix) && invoice.User == "zoë")
        .OrderBy(invoice => invoice.Id)
        .Select(invoice => invoice.Sale)
        .ToListAsync());

    public static Task UntilRelayedAsync()
        => EventuallyAsync("the rows of the outbox", 0, () => WithBooksAsync(books => books.Set<OutboxEvent>().CountAsync()));

    public override RedisAccessRules Allow(RedisAccessRules rules) => rules.Outbox("books").Handles("invoices", "events:sold").Sagas("refund");

    public override void Declare(RedisCoordinationBuilder redis, bool works)
    {
        if (!works)
        {
            return;
        }

        redis.Services.AddDbContext<Books>((services, options)
            => options.UseNpgsql(services.GetRequiredService<IConfiguration>().GetConnectionString("sql")));
        redis.AddOutboxAndInbox<Books>("books")
            .ConfigureEvent<Sold>(options => options.OrderingKey = sold => sold.Sale.TrimEnd("0123456789").ToString())
            .AddHandler<Sold, InvoiceWriter>("invoices")
            .AddSaga<Refund>(saga => saga.Step<CreditNoteWriter>("credit"));
    }

    public override async Task BeginAsync()
    {
        await SellAsync(s_early);
        await SaveAsync(books =>
        {
            books.Schedule(new Sold("cancelled"), TimeSpan.FromDays(30), key: "cancelled");
            books.Start("commits-and-hangs", new Refund());
        });
        await UntilNotedAsync("hangs", "sale", "committed sale", "committed refund");
        await EventuallyAsync("the first invoice", "done", async () => (await ListInvoicesAsync("done")).Joined());
        await UntilRelayedAsync();
    }

    public override async Task FinishAsync()
    {
        // The inbox must stop the duplicates.
        await SellAsync([.. s_early, .. s_unpublished, $"check-{Run}"]);
        await UntilRelayedAsync();
        await EventuallyAsync("the scheduled invoice", "scheduled", async () => (await ListInvoicesAsync("scheduled")).Joined());
        foreach (var id in new[] { "commits-and-hangs", "unpublished" })
        {
            await EventuallyAsync($"the refund '{id}'", $"Completed refund-{id}", async () =>
            {
                var saga = await Get<ISagas>().GetAsync<Refund>(id);
                return $"{saga?.Status} {saga?.State.Invoice}";
            });
        }
    }

    public override async Task VerifyAsync()
    {
        string[] expected =
        [
            .. s_early, .. s_unpublished, "scheduled", "refund-commits-and-hangs", "refund-unpublished",
            .. Numbers(1, Run).Select(run => $"check-{run}"),
        ];
        var invoices = await ListInvoicesAsync();
        invoices.RemoveAll(sale => sale.StartsWith(Rollout.SalePrefix, StringComparison.Ordinal));
        Expect("the invoices", expected.Order(StringComparer.Ordinal).Joined(), invoices.Order(StringComparer.Ordinal).Joined());
        Expect("the order of the unpublished sales", s_unpublished.Joined(), (await ListInvoicesAsync("unpublished")).Joined());
        Expect("the timers of sales that are left", 0, await Get<IConsumerGroups>().CountScheduledAsync("events:sold"));
    }

    private static Task<int> SaveAsync(Action<Books> change) => WithBooksAsync(books =>
    {
        change(books);
        return books.SaveChangesAsync();
    });

    private static async Task<T> WithBooksAsync<T>(Func<Books, Task<T>> useAsync)
    {
        await using var scope = Services.CreateAsyncScope();
        return await useAsync(scope.ServiceProvider.GetRequiredService<Books>());
    }

    private sealed class InvoiceWriter(Books books) : IEventHandler<Sold>
    {
        public async Task HandleAsync(Sold message, EventContext context, CancellationToken cancellationToken)
        {
            if (message.Sale == "hangs")
            {
                await HangAsync("sale");
            }

            await context.CommitAsync(
                books,
                async () => await books.AddAsync(new Invoice(0, message.Sale, context.Headers["user"]), cancellationToken),
                cancellationToken);
            if (message.Sale == "commits-and-hangs")
            {
                await HangAsync("committed sale");
            }
        }
    }

    private sealed class CreditNoteWriter(Books books) : IStep<Refund>
    {
        public async Task<Next<Refund>> RunAsync(Refund state, StepContext context, CancellationToken cancellationToken)
        {
            var next = await context.CommitAsync(books, WriteAsync, cancellationToken);
            await HangAsync("committed refund");
            return next;

            async Task<Next<Refund>> WriteAsync()
            {
                var invoice = new Invoice(0, $"refund-{context.SagaId}", context.Headers["user"]);
                await books.AddAsync(invoice, cancellationToken);
                return new Refund(invoice.Sale);
            }
        }
    }
}
