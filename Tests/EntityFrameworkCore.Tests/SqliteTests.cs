namespace AspireRedis.EntityFrameworkCore.Tests;

[Trait("Speed", "Fast")]
public sealed class SqliteOutboxTests() : OutboxCases(TestDatabase.Sqlite())
{
    [Fact]
    public async Task Event_in_a_file_that_the_relay_does_not_read_fails_the_save()
    {
        var app = await StartAsync();
        using var directory = new TemporaryDirectory();
        await using var tenant = new Ledger(app.Get<DbContextOptions<Ledger>>());
        tenant.Database.SetConnectionString($"Data Source={Path.Combine(directory.Path, "north.db")};Pooling=false");
        await tenant.Database.EnsureCreatedAsync();

        await app.PublishAsync(1);
        tenant.Add(new Note());
        tenant.Publish(new Said("unread"));

        var refusal = await Assert.ThrowsAsync<DbUpdateException>(() => tenant.SaveChangesAsync());
        Assert.Contains("north.db", refusal.InnerException!.Message, StringComparison.Ordinal);
        Assert.Empty(await tenant.Notes.ToListAsync());
    }
}

[Trait("Speed", "Fast")]
public sealed class SqliteInboxTests() : InboxCases(TestDatabase.Sqlite());

[Trait("Speed", "Fast")]
public sealed class SqliteUnsavedEventTests() : UnsavedEventCases(TestDatabase.Sqlite());

public sealed class SqliteStepTests() : StepCases(TestDatabase.Sqlite());

[Trait("Speed", "Fast")]
public sealed class SqliteRequestTests() : RequestCases(TestDatabase.Sqlite());
