namespace AspireRedis.EntityFrameworkCore.Tests.Support;

/// <summary>The context of a second module, which has an outbox and an inbox of its own.</summary>
public sealed class Archive(DbContextOptions<Archive> options) : DbContext(options)
{
    public DbSet<Note> Notes => Set<Note>();

    protected override void OnModelCreating(ModelBuilder modelBuilder) => modelBuilder.AddOutboxAndInbox();
}
