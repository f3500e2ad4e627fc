using Aspire.Hosting.Testing;
using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests.Long;

/// <summary>Tests the samples that keep their data in PostgreSQL.</summary>
public sealed class SqlSampleTests(PostgresFixture postgres) : SqlSampleTestBase(postgres), IClassFixture<PostgresFixture>
{
    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task AppHost_starts_the_samples()
    {
        using var bound = new CancellationTokenSource(s_bound);
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.Sql_AppHost>(
            ["--Redis:Mode=executable", $"--ConnectionStrings:postgres={postgres.ConnectionString}"], bound.Token);
        await using var app = await builder.BuildAsync(bound.Token);
        await app.StartAsync(bound.Token);

        await Eventually.TrueAsync(
            async () => await StockAsync() > 0 && await InvoicesAsync() > 0, "both databases exist", s_bound, bound.Token);
        var stock = await StockAsync();
        var invoices = await InvoicesAsync();
        await Eventually.TrueAsync(
            async () => await StockAsync() > stock && await InvoicesAsync() > invoices, "both samples write", s_bound, bound.Token);
    }
}
