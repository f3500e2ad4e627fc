using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;

namespace MovedApp;

internal sealed class OrdersDb(DbContextOptions<OrdersDb> options) : TenantDb(options)
{
    public DbSet<Order> Orders => Set<Order>();

    public DbSet<AuditEntry> Audit => Set<AuditEntry>();

    protected override void OnModelCreating(ModelBuilder modelBuilder)
    {
        FilterByTenant<Order>(modelBuilder);
        FilterByTenant<AuditEntry>(modelBuilder);
        #region tables
        modelBuilder.AddOutboxAndInbox();
        #endregion
    }
}

internal sealed class Order : TenantRow
{
    public int Quantity { get; init; }

    public DateTime PayBy { get; init; }

    public bool IsCancelled { get; set; }
}

internal sealed class AuditEntry : TenantRow
{
    public required string Text { get; init; }
}
