using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;

namespace MovedApp;

internal sealed class StockDb(DbContextOptions<StockDb> options) : TenantDb(options)
{
    public DbSet<Stock> Stock => Set<Stock>();

    public DbSet<Purchase> Purchases => Set<Purchase>();

    protected override void OnModelCreating(ModelBuilder modelBuilder)
    {
        FilterByTenant<Stock>(modelBuilder);
        FilterByTenant<Purchase>(modelBuilder);
        modelBuilder.Entity<Stock>().HasData(
            new Stock { Id = 1, Tenant = "north", Available = 100 },
            new Stock { Id = 2, Tenant = "south", Available = 100 });
        modelBuilder.AddOutboxAndInbox();
    }
}

internal sealed class Stock : TenantRow
{
    public int Available { get; set; }
}

internal sealed class Purchase : TenantRow
{
    public int Quantity { get; init; }

    public string? CausedBy { get; init; }
}
