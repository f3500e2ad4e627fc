using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;

namespace Patterns;

/// <summary>Event sourcing: a wallet is computed from its events, and each earlier version can be read.</summary>
internal static class HistorySample
{
    public static async Task RunAsync(string connectionString)
    {
        await using var redis = await RedisDeployment.ConnectAsync(connectionString);

        var services = new ServiceCollection();
        services.AddSingleton(redis);
        var coordination = services.AddRedisCoordinationCore().Configure(options => options.ApplicationName = "Patterns");
        coordination.Record<Wallet>(record => record
            .StartsWith<WalletOpened>(_ => new Wallet(Balance: 0))
            .Fold<Deposited>((wallet, deposited) => new Wallet(wallet.Balance + deposited.Amount)));
        await using var provider = services.BuildServiceProvider();

        var store = provider.GetRequiredService<IRedisStore>();
        var id = Guid.NewGuid().ToString();
        await store.TransactAsync(tx => tx.AppendAsync<Wallet>(id, new WalletOpened(id)));
        await store.TransactAsync(tx => tx.AppendAsync<Wallet>(id, new Deposited(id, 10)));
        await store.TransactAsync(tx => tx.AppendAsync<Wallet>(id, new Deposited(id, 5)));

        await foreach (var entry in store.ReadHistoryAsync<Wallet>(id))
        {
            var wallet = await store.GetAtVersionAsync<Wallet>(id, entry.Version);
            Console.WriteLine($"{entry.Version}: {entry.Event.GetType().Name}, balance {wallet!.Balance}");
        }
    }
}

[RedisName("wallet")]
internal sealed record Wallet(int Balance);
[RedisName("wallet-opened")]
internal sealed record WalletOpened(string WalletId);
[RedisName("deposited")]
internal sealed record Deposited(string WalletId, int Amount);
