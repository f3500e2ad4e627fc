using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/transactions.md.</summary>
internal static class TransactionSnippets
{
    public static async Task UseAsync(IRedisStore store, ILeaseProvider leases, WebApplicationBuilder builder, Stock counted)
    {
        #region locks
        await using var stocktake = await leases.AcquireAsync("lock:sofa");
        await store.WriteAsync(tx => tx.Set("sofa", counted), new() { Leases = [stocktake] });
        #endregion

        #region settings
        var accounts = new Partitions("accounts", 16);
        builder.AddRedisCoordination()
            .Partition(accounts)
            .Record<Account>()
            .Event<MoneySent>(sent => sent.From);
        #endregion
    }

    [RedisName("stock")]
    public sealed record Stock(int Available);

    [RedisName("account")]
    public sealed record Account(decimal Balance);

    [RedisName("money-sent")]
    public sealed record MoneySent(string From, string To, decimal Amount);
}
