using System.ComponentModel.DataAnnotations;

namespace AspireRedis.Sql.Tests.Support;

public sealed class Ledger(DbContextOptions<Ledger> options) : DbContext(options)
{
    public DbSet<Counter> Counters => Set<Counter>();

    public DbSet<Note> Notes => Set<Note>();

    public DbSet<OutboxEvent> Outbox => Set<OutboxEvent>();

    public DbSet<InboxMark> Inbox => Set<InboxMark>();

    // The outbox must not inherit this limit.
    protected override void ConfigureConventions(ModelConfigurationBuilder configurationBuilder)
        => configurationBuilder.Properties<string>().HaveMaxLength(40);

    protected override void OnModelCreating(ModelBuilder modelBuilder) => modelBuilder.AddOutboxAndInbox();
}

public sealed class Counter
{
    public required string Id { get; init; }

    [ConcurrencyCheck]
    public int Value { get; set; }
}

/// <summary>A row that shows that a transaction has committed.</summary>
public sealed class Note
{
    public long Id { get; init; }

    public string Kind { get; init; } = "";

    public string Key { get; init; } = "";

    public long Number { get; init; }
}

/// <summary>An event with an ordering key.</summary>
public sealed record Numbered(string Key, long Number);

/// <summary>An event without any configuration.</summary>
public sealed record Said(string? Text);
