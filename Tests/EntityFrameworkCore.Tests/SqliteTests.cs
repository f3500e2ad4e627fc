using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.EntityFrameworkCore.Tests;

[Trait("Speed", "Fast")]
public sealed class SqliteOutboxTests() : OutboxCases(TestDatabase.Sqlite())
{
    [Fact]
    public async Task Event_in_a_file_that_the_relay_does_not_read_degrades_the_health()
    {
        var app = await StartAsync();
        using var directory = new TemporaryDirectory();
        await using var tenant = new Ledger(app.Get<DbContextOptions<Ledger>>());
        tenant.Database.SetConnectionString($"Data Source={Path.Combine(directory.Path, "north.db")};Pooling=false");
        await tenant.Database.EnsureCreatedAsync();

        tenant.Publish(new Said("unread"));
        await tenant.SaveChangesAsync();

        var health = await app.HealthAsync();
        Assert.Equal(HealthStatus.Degraded, health.Status);
        Assert.Contains("north.db", health.Description, StringComparison.Ordinal);
    }
}

[Trait("Speed", "Fast")]
public sealed class SqliteInboxTests() : InboxCases(TestDatabase.Sqlite());

[Trait("Speed", "Fast")]
public sealed class SqliteUnsavedEventTests() : UnsavedEventCases(TestDatabase.Sqlite());

public sealed class SqliteStepTests() : StepCases(TestDatabase.Sqlite());
