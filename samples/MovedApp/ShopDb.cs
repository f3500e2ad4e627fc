using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;

namespace MovedApp;

internal sealed class ShopDb(DbContextOptions<ShopDb> options) : DbContext(options)
{
    public DbSet<Order> Orders => Set<Order>();

    public DbSet<Stock> Stock => Set<Stock>();

    protected override void OnModelCreating(ModelBuilder modelBuilder)
    {
        modelBuilder.Entity<Stock>().HasData(new Stock { Id = 1, Available = 100 });
        #region tables
        modelBuilder.AddOutboxAndInbox();
        #endregion
    }
}

internal sealed class Order
{
    public int Id { get; init; }

    public int Quantity { get; init; }

    public DateTime PayBy { get; init; }

    public bool IsCancelled { get; set; }
}

internal sealed class Stock
{
    public int Id { get; init; }

    public int Available { get; set; }
}
