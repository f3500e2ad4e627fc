using System.Text.RegularExpressions;
using Aspire.Hosting.Testing;
using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests;

/// <summary>Tests the samples that keep their data in PostgreSQL.</summary>
public sealed partial class SqlSampleTests(RedisFixture redis, PostgresFixture postgres)
    : IClassFixture<RedisFixture>, IClassFixture<PostgresFixture>
{
    private const string FencingDatabase = "sample_fencing";
    private const string OutboxDatabase = "sample_outbox";

    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(4);

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Late_write_of_a_suspended_process_is_rejected()
    {
        await using var suspended = Start("fencing");
        await suspended.WaitForOutputAsync("In stock: 1");
        var fence = await SuspendBeforeWriteAsync(suspended);

        // Resumes the process when the next holder has read the stock, but not yet written it.
        await using var next = Start("fencing");
        await Eventually.TrueAsync(async () => await FenceAsync() > fence, "the next holder stores its token", s_bound);
        suspended.Thaw();
        await suspended.WaitForOutputAsync("Rejected");
        await next.WaitForOutputAsync("In stock: ");

        // If a write were lost, the next one would repeat its number.
        Assert.Distinct(Stock().Matches(suspended.Output + next.Output).Select(m => m.Value));
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Outbox_sample_invoices_and_counts_each_sale_once()
    {
        await using var sample = Start("outbox");
        await sample.WaitForOutputAsync("Application started", s_bound);
        var url = Address().Match(sample.Output).Groups[1].Value;

        await Eventually.TrueAsync(async () => await InvoicesAsync() >= 10, "the sample writes invoices", s_bound);

        const string Duplicates = """SELECT count(*) - count(DISTINCT "SaleId") FROM "Invoices" """;
        Assert.Equal(0L, await postgres.ExecuteAsync(OutboxDatabase, Duplicates));

        using var http = new HttpClient { BaseAddress = new Uri(url) };
        http.DefaultRequestHeaders.Add("Idempotency-Key", Guid.NewGuid().ToString());
        using var first = await http.PostAsync("/sales?sku=table", content: null);
        using var repeated = await http.PostAsync("/sales?sku=table", content: null);
        var id = await postgres.ExecuteAsync(OutboxDatabase, """SELECT string_agg("Id"::text, ',') FROM "Sales" WHERE "Sku" = 'table'""");
        Assert.Equal($$"""{"id":"{{id}}","sku":"table"}""", await first.Content.ReadAsStringAsync());
        Assert.Equal(await first.Content.ReadAsStringAsync(), await repeated.Content.ReadAsStringAsync());

        // The inbox has one row for each invoice, one for each sale that was counted, and one for the request.
        const string Miscounted = """
            SELECT "Sales" + (SELECT count(*) FROM "Invoices") + 1 - (SELECT count(*) FROM redis_inbox) FROM "Totals" WHERE "Sales" >= 10
            """;
        object? miscounted = null;
        await Eventually.TrueAsync(async () =>
        {
            miscounted = await postgres.ExecuteAsync(OutboxDatabase, Miscounted);
            return miscounted is not null;
        }, "the sample counts sales", s_bound);
        Assert.Equal(0L, miscounted);
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    [Trait("Speed", "Long")]
    public async Task AppHost_starts_the_samples()
    {
        using var bound = new CancellationTokenSource(s_bound);
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.Sql_AppHost>(
            [$"--Redis:Mode={RedisMode.Executable}", $"--ConnectionStrings:postgres={postgres.ConnectionString}"], bound.Token);
        await using var app = await builder.BuildAsync(bound.Token);
        await app.StartAsync(bound.Token);

        await Eventually.TrueAsync(
            async () => await StockAsync() > 0 && await InvoicesAsync() > 0, "both databases exist", s_bound, bound.Token);
        var stock = await StockAsync();
        var invoices = await InvoicesAsync();
        await Eventually.TrueAsync(
            async () => await StockAsync() > stock && await InvoicesAsync() > invoices, "both samples write", s_bound, bound.Token);
    }

    private ServiceProcess Start(string sample)
        => ServiceProcess.StartDotNet(BuiltProject.Path("samples/Sql"), new Dictionary<string, string?>
        {
            ["ConnectionStrings__redis"] = redis.ConnectionString,
            ["ConnectionStrings__postgres"] = postgres.ConnectionString,
            ["ASPNETCORE_URLS"] = "http://127.0.0.1:0",
        }, [sample]);

    /// <summary>Suspends the only running process after it has read the stock, and returns its fencing token.</summary>
    private async Task<long> SuspendBeforeWriteAsync(ServiceProcess process)
    {
        for (var attempt = 0; attempt < 20; attempt++)
        {
            var (fence, stock) = (await FenceAsync(), 0);
            await Eventually.TrueAsync(async () =>
            {
                stock = await StockAsync();
                return await FenceAsync() > fence;
            }, "the process stores its next token");
            process.Freeze();
            // On a busy machine, the process may have updated the stock before it was frozen. If so, try again.
            if (await StockAsync() == stock)
            {
                return await FenceAsync();
            }
            process.Thaw();
        }
        throw new TimeoutException("The process was never suspended between its read and its write.");
    }

    private Task<long> FenceAsync() => ReadAsync<long>(FencingDatabase, "Fence");

    private Task<int> StockAsync() => ReadAsync<int>(FencingDatabase, "Stock");

    private async Task<long> InvoicesAsync()
        => (long)(await postgres.ExecuteAsync(OutboxDatabase, """SELECT count(*) FROM "Invoices" """))!;

    private async Task<T> ReadAsync<T>(string database, string column)
        => (T)(await postgres.ExecuteAsync(database, $"""SELECT "{column}" FROM "Items" """))!;

    [GeneratedRegex("In stock: [0-9]+")]
    private static partial Regex Stock();

    [GeneratedRegex(@"Now listening on: (\S+)")]
    private static partial Regex Address();
}
