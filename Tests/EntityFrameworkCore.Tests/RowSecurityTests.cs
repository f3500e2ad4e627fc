using System.Text.RegularExpressions;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests a service whose migrations give each table a policy for the tenant of the connection.</summary>
public sealed partial class RowSecurityTests(PostgresFixture postgres) : IClassFixture<PostgresFixture>
{
    private readonly string _name = $"tenants_{Guid.NewGuid():N}";

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Release_is_refused_until_the_statements_of_its_message_have_run()
    {
        await using var servers = await OwnServers.StartAsync();
        using var database = await CreateDatabaseAsync();
        await HideAsync("redis_outbox", "redis_outbox_locks", "redis_inbox", "\"Notes\"");

        var refusal = await Assert.ThrowsAsync<ReleaseRefusedException>(
            () => new App { RedisConnection = servers.ConnectionString }.StartAsync(database));

        var statements = Statement().Matches(refusal.Message);
        Assert.Equal(["redis_inbox", "redis_outbox", "redis_outbox_locks"], statements.Select(match => match.Groups[1].Value).Order());
        await postgres.ExecuteAsync(_name, string.Concat(statements));
        await using var app = new App { RedisConnection = servers.ConnectionString };
        await app.StartAsync(database);
        await app.PublishAsync(1);
        await app.OutboxIsEmptyAsync();
        Assert.Equal(HealthStatus.Healthy, (await app.HealthAsync()).Status);
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Later_policy_degrades_the_health_unless_it_spares_the_relay()
    {
        using var database = await CreateDatabaseAsync();
        await using var app = new App();
        await app.StartAsync(database);
        Assert.Equal(HealthStatus.Healthy, (await app.HealthAsync()).Status);

        await HideAsync("redis_outbox");
        var health = await app.HealthAsync();
        Assert.Equal(HealthStatus.Degraded, health.Status);
        Assert.Matches("^Warning row-security:.*:redis_outbox ", health.Data.Findings());
        Assert.EndsWith("ALTER TABLE redis_outbox DISABLE ROW LEVEL SECURITY;", health.Description, StringComparison.Ordinal);

        await postgres.ExecuteAsync(_name, $"ALTER ROLE {_name} BYPASSRLS");
        Assert.Equal(HealthStatus.Healthy, (await app.HealthAsync()).Status);
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Database_or_table_that_does_not_exist_yet_is_no_problem()
    {
        using var database = await CreateDatabaseAsync();
        await using var app = new App();
        await app.StartAsync(database);
        var outbox = app.Get<Outbox<Ledger>>();

        await postgres.ExecuteAsync(_name, "DROP TABLE redis_outbox");
        Assert.Empty(await RowSecurity.FindProblemsAsync(outbox, CancellationToken.None));
        await postgres.ExecuteAsync("postgres", $"DROP DATABASE {_name} WITH (FORCE)");
        Assert.Empty(await RowSecurity.FindProblemsAsync(outbox, CancellationToken.None));
    }

    [GeneratedRegex(@"ALTER TABLE (\S+) DISABLE ROW LEVEL SECURITY;")]
    private static partial Regex Statement();

    private async Task HideAsync(params string[] tables)
    {
        foreach (var table in tables)
        {
            await postgres.ExecuteAsync(_name, $"""
                ALTER TABLE {table} ADD tenant text DEFAULT current_setting('app.tenant', true);
                ALTER TABLE {table} ENABLE ROW LEVEL SECURITY;
                CREATE POLICY own ON {table} USING (tenant = current_setting('app.tenant', true));
                """);
        }
    }

    /// <summary>Creates the tables as their owner, and returns the database for a role that does not own them.</summary>
    private async Task<TestDatabase> CreateDatabaseAsync()
    {
        var connection = $"{postgres.ConnectionString};Database={_name};Pooling=false";
        await using var ledger = new Ledger(new DbContextOptionsBuilder<Ledger>().UseNpgsql(connection).Options);
        await ledger.Database.EnsureCreatedAsync();
        await postgres.ExecuteAsync(_name, $"CREATE ROLE {_name} LOGIN; GRANT ALL ON ALL TABLES IN SCHEMA public TO {_name}");
        return new TestDatabase(options => options.UseNpgsql($"{connection};Username={_name}"), () => { });
    }
}
