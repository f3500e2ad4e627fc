using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;

var builder = WebApplication.CreateBuilder(args);
builder.Services.AddDbContext<Shop>(options => options.UseSqlite("Data Source=shop.db"));
builder.AddRedisCoordination()                          // Reads ConnectionStrings:redis.
    .Configure(options => options.ApplicationName = "shop")
    .AddOutboxAndInbox<Shop>("shop")                    // Each outbox needs a unique name.
    .AddHandler<ItemSold, InvoiceWriter>("invoices");   // The name of the consumer group.
var app = builder.Build();

using (var scope = app.Services.CreateScope())
{
    // In production, create the tables with an EF Core migration.
    scope.ServiceProvider.GetRequiredService<Shop>().Database.EnsureCreated();
}

app.MapPost("/sales", async (string sku, Shop shop) =>
{
    var sale = new Sale(Guid.NewGuid(), sku);
    shop.Add(sale);
    shop.Publish(new ItemSold(sale.Id));
    await shop.SaveChangesAsync();   // Saves the sale and the event together.
});
app.MapGet("/invoices", (Shop shop) => shop.Invoices.ToListAsync());
app.Run();

internal sealed record Sale(Guid Id, string Sku);
internal sealed record Invoice(Guid Id, Guid SaleId);

[RedisName("item-sold")]
internal sealed record ItemSold(Guid SaleId);

internal sealed class Shop(DbContextOptions<Shop> options) : DbContext(options)
{
    public DbSet<Sale> Sales => Set<Sale>();
    public DbSet<Invoice> Invoices => Set<Invoice>();

    protected override void OnModelCreating(ModelBuilder modelBuilder) => modelBuilder.AddOutboxAndInbox();
}

internal sealed class InvoiceWriter(Shop shop) : IEventHandler<ItemSold>
{
    // Saves the invoice and the row of the inbox together.
    public Task HandleAsync(ItemSold message, EventContext context, CancellationToken token)
        => context.CommitAsync(shop, async () => await shop.AddAsync(new Invoice(Guid.NewGuid(), message.SaleId), token), token);
}
