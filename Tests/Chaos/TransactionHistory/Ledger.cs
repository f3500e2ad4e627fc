using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Puppet.Banking;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Chaos.TransactionHistory;

/// <summary>The final state of the bank in Redis.</summary>
/// <param name="Events">The events, in the order of their commits.</param>
/// <param name="Balances">The balance of each account.</param>
/// <param name="Statements">The statement of each account.</param>
internal sealed record Ledger(IReadOnlyList<Booked> Events, IReadOnlyList<long> Balances, IReadOnlyList<Statement> Statements)
{
    /// <summary>Waits until all events are handled, and reads the state. No transfer may be running.</summary>
    public static async Task<Ledger> ReadAsync(Bank bank)
    {
        var redis = bank.Host.Services.GetRequiredService<RedisDeployment>();
        var entries = await redis.RunAsync(Bank.Stream, database => database.StreamRangeAsync(Bank.Stream), repeatable: true);
        await Eventually.TrueAsync(
            async () => await redis.Database.StreamGroupInfoAsync(Bank.Stream) is [{ PendingMessageCount: 0 } group]
                && group.LastDeliveredId == entries[^1].Id,
            "all events are handled");
        var ids = Enumerable.Range(0, Bank.Accounts).Select(account => $"{account}").ToList();
        return new Ledger(
            [.. entries.Select(e => new Booked(e["transfer"]!, (int)e["account"], (long)e["amount"], (long)e["balance"]))],
            await Task.WhenAll(ids.Select(async id => (await bank.Store.GetAsync<Account>(id))?.Balance ?? Bank.OpeningBalance)),
            await Task.WhenAll(ids.Select(async id => await bank.Store.GetAsync<Statement>(id) ?? new(0, 0))));
    }
}
