using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Commits.Transactions;

public abstract class ReadLimitCases : TestHosts
{
    private static readonly RedisTransactionOptions s_patient = new() { Timeout = TimeSpan.FromMinutes(1) };

    [Fact]
    public async Task Transaction_that_reads_or_deletes_more_than_64_MB_writes_nothing()
    {
        await StartAsync();
        var scan = new Scan(new string('x', 3_000_000));
        string[] ids = [.. Enumerable.Range(0, 23).Select(number => $"{number}")];
        foreach (var id in ids)
        {
            await Store.WriteAsync(tx => tx.Set(id, scan), s_patient);
        }

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => ReadAndCreditAsync(ids));
        await Assert.ThrowsAsync<InvalidOperationException>(() => Store.WriteAsync(tx => Array.ForEach(ids, tx.Delete<Scan>), s_patient));

        Assert.Contains("read at most 67108864 bytes", refusal.Message);
        Assert.Null(await BalanceAsync());

        // A record counts once, however often it is read.
        await ReadAndCreditAsync([.. ids[1..], ids[1]]);
        Assert.Equal(1, await BalanceAsync());

        Task ReadAndCreditAsync(string[] read) => Store.TransactAsync(async tx =>
        {
            var scans = await Task.WhenAll(read.Select(tx.GetAsync<Scan>));
            Assert.Equal(read.Length, scans.Count(found => found == scan));
            await CreditAsync(tx);
        }, s_patient);
    }

    [RedisName("scan")]
    public sealed record Scan(string Content);
}

public sealed class MemoryReadLimitTests : ReadLimitCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}

[Trait("Speed", "Long")]
public sealed class RedisReadLimitTests(RedisFixture redis) : ReadLimitCases, IClassFixture<RedisFixture>
{
    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
