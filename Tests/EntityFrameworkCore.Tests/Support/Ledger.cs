using System.ComponentModel.DataAnnotations;

namespace AspireRedis.EntityFrameworkCore.Tests.Support;

public sealed class Ledger(DbContextOptions<Ledger> options) : DbContext(options)
{
    public DbSet<Counter> Counters => Set<Counter>();

    public DbSet<Note> Notes => Set<Note>();

    public IQueryable<OutboxEvent> Outbox => Set<OutboxEvent>().IgnoreQueryFilters();

    public IQueryable<InboxMark> Inbox => Set<InboxMark>().IgnoreQueryFilters();

    public OutboxEvent UnsavedRow => Set<OutboxEvent>().Local.Single();

    // The outbox must not inherit this limit.
    protected override void ConfigureConventions(ModelConfigurationBuilder configurationBuilder)
        => configurationBuilder.Properties<string>().HaveMaxLength(40);

    protected override void OnModelCreating(ModelBuilder modelBuilder) => modelBuilder.AddOutboxAndInbox();
}

public class Counter
{
    public required string Id { get; init; }

    [ConcurrencyCheck]
    public int Value { get; set; }
}

/// <summary>A row that shows that a transaction has committed.</summary>
public class Note
{
    public long Id { get; init; }

    public string Kind { get; init; } = "";

    public string Key { get; init; } = "";

    public long Number { get; init; }
}

/// <summary>An event with an ordering key.</summary>
[RedisName("numbered")]
public sealed record Numbered(string Key, long Number);

/// <summary>An event without any configuration.</summary>
[RedisName("said")]
public sealed record Said(string? Text);
