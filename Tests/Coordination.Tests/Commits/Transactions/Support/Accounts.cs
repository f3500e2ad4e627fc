namespace AspireRedis.Coordination.Tests.Support;

internal static class Accounts
{
    public static async Task<long> CreditAsync(this IRedisTransaction tx, string id, long amount = 1)
    {
        var balance = await tx.BalanceAsync(id) + amount;
        tx.Set(id, new Account(balance));
        return balance;
    }

    public static async Task<long> BalanceAsync(this IRedisTransaction tx, string id) => (await tx.GetAsync<Account>(id))?.Balance ?? 0;

    public static async Task<long> BalanceAsync(this IRedisStore store, string id) => (await store.GetAsync<Account>(id))?.Balance ?? 0;

    /// <summary>Gives the types of these tests names of their own, so that tests can share a server.</summary>
    public static RedisCoordinationBuilder Named(this RedisCoordinationBuilder app, string name, Partitions? partitions = null) => app
        .Configure(options => options.ApplicationName = $"tests-{name.GetHashCode(StringComparison.Ordinal):x}")
        .Record<Account>(record => record.Name(name).Options.Partitions = partitions)
        .ConfigureEvent<Audited>(events => events.Name = $"{name}-audited")
        .ConfigureEvent<Credited>(events =>
        {
            (events.Name, events.Partitions) = (name, partitions);
            events.PartitionKey = partitions is null ? null : credited => credited.AccountId;
        });
}
