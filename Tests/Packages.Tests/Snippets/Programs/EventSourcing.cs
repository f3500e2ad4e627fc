using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

var builder = Host.CreateApplicationBuilder(args);
var redis = builder.AddRedisCoordination().Configure(options => options.ApplicationName = "bank");
redis.Record<Wallet>(record => record
    .StartsWith<WalletOpened>(_ => new Wallet(Balance: 0))
    .Fold<Deposited>((wallet, deposited) => new Wallet(wallet.Balance + deposited.Amount))
    .Fold<Spent>((wallet, spent) => new Wallet(wallet.Balance - spent.Amount)));
using var host = builder.Build();
await host.StartAsync();

var store = host.Services.GetRequiredService<IRedisStore>();
var id = Guid.NewGuid().ToString();
await store.TransactAsync(tx => tx.AppendAsync<Wallet>(id, new WalletOpened(id)));
await store.TransactAsync(tx => tx.AppendAsync<Wallet>(id, new Deposited(id, 80)));
await store.TransactAsync(async tx =>
{
    // To refuse a change, append nothing.
    var wallet = await tx.GetAsync<Wallet>(id);
    if (wallet is { Balance: >= 30 })
    {
        await tx.AppendAsync<Wallet>(id, new Spent(id, 30));
    }
});

await foreach (var entry in store.ReadHistoryAsync<Wallet>(id))
{
    var wallet = await store.GetAtVersionAsync<Wallet>(id, entry.Version);
    Console.WriteLine($"{entry.Version}: {entry.Event.GetType().Name}, balance {wallet?.Balance}");
}

await host.StopAsync();

[RedisName("wallet")]
internal sealed record Wallet(decimal Balance);

[RedisName("wallet-opened")]
internal sealed record WalletOpened(string WalletId);

[RedisName("deposited")]
internal sealed record Deposited(string WalletId, decimal Amount);

[RedisName("spent")]
internal sealed record Spent(string WalletId, decimal Amount);
