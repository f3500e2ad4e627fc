using AspireRedis.Coordination;

namespace AspireRedis.Costs;

[RedisName("account")]
internal sealed record Account(string Owner, long Balance, DateTimeOffset OpenedAt, IReadOnlyList<Limit> Limits)
{
    public static readonly RecordIndex<Account, string, DateTimeOffset> OfOwner
        = new("of-owner", account => account.Owner, account => account.OpenedAt);

    public static async Task OpenAsync(IRedisStore store, string[] ids)
    {
        foreach (var chunk in ids.Chunk(500))
        {
            await store.WriteAsync(tx => Array.ForEach(chunk, id => tx.Set(id, Create(id))));
        }
    }

    public static async Task CreditAsync(IRedisTransaction tx, string id)
    {
        var account = await tx.GetAsync<Account>(id);
        tx.Set(id, account! with { Balance = account.Balance + 1 });
    }

    public static async Task<long> SumAsync(IRedisStore store, string[] ids)
    {
        var accounts = await Task.WhenAll(ids.Select(id => store.GetAsync<Account>(id)));
        return accounts.Sum(account => account!.Balance);
    }

    private static Account Create(string id) => new($"owner-{id}", 0, DateTimeOffset.UtcNow, [new("EUR", 500), new("USD", 300)]);
}

internal sealed record Limit(string Currency, decimal Amount);
