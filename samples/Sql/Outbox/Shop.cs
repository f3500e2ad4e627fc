using System.ComponentModel.DataAnnotations;
using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;

namespace Sql.Outbox;

internal sealed class Shop(DbContextOptions<Shop> options) : DbContext(options)
{
    public DbSet<Sale> Sales => Set<Sale>();

    public DbSet<Invoice> Invoices => Set<Invoice>();

    public DbSet<Total> Totals => Set<Total>();

    #region outbox-model
    protected override void OnModelCreating(ModelBuilder modelBuilder) => modelBuilder.AddOutboxAndInbox();
    #endregion
}

internal sealed record Sale(Guid Id, string Sku);

internal sealed record Invoice(Guid SaleId)
{
    [Key]
    public int Number { get; init; }
}

internal sealed record Total(int Id, int Sales);

[RedisName("item-sold")]
internal sealed record ItemSold(Guid SaleId);

[RedisName("payment-due")]
internal sealed record PaymentDue(Guid SaleId);
