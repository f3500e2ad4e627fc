using System.ComponentModel.DataAnnotations;
using System.ComponentModel.DataAnnotations.Schema;
using Microsoft.EntityFrameworkCore;

namespace SqlOutbox;

internal sealed class Shop(DbContextOptions<Shop> options) : DbContext(options)
{
    public DbSet<Item> Items => Set<Item>();

    public DbSet<OutboxRow> Outbox => Set<OutboxRow>();

    protected override void OnModelCreating(ModelBuilder modelBuilder)
        => modelBuilder.Entity<Item>().HasData(new Item { Sku = "chair" });
}

internal sealed class Item
{
    [Key]
    public required string Sku { get; init; }

    public int Sold { get; init; }
}

/// <summary>An event that is not in the stream yet.</summary>
internal sealed class OutboxRow
{
    public long Id { get; init; }

    public Guid EventId { get; init; } = Guid.CreateVersion7();

    public required ItemSold Event { get; init; }
}

[ComplexType]
internal sealed record ItemSold(string Sku, int Number);
