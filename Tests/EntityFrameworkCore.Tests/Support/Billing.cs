namespace AspireRedis.EntityFrameworkCore.Tests.Support;

/// <summary>A second context for the notes of a <see cref="Ledger"/>. It has no outbox.</summary>
public sealed class Billing(DbContextOptions<Billing> options) : DbContext(options)
{
    public DbSet<Note> Notes => Set<Note>();
}
