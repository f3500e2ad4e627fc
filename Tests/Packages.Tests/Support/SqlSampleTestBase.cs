using System.Text.RegularExpressions;
using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests.Support;

/// <summary>Contains the helpers that the <c>SqlSampleTests</c> of several tiers share.</summary>
public abstract partial class SqlSampleTestBase(PostgresFixture postgres)
{
    private protected const string FencingDatabase = "sample_fencing";
    private protected const string OutboxDatabase = "sample_outbox";

    private protected static readonly TimeSpan s_bound = TimeSpan.FromMinutes(4);

    private protected Task<int> StockAsync() => ReadAsync<int>(FencingDatabase, "Stock");

    private protected async Task<long> InvoicesAsync()
        => (long)(await postgres.ExecuteAsync(OutboxDatabase, """SELECT count(*) FROM "Invoices" """))!;

    private protected async Task<T> ReadAsync<T>(string database, string column)
        => (T)(await postgres.ExecuteAsync(database, $"""SELECT "{column}" FROM "Items" """))!;

    [GeneratedRegex("In stock: [0-9]+")]
    private protected static partial Regex Stock();
}
