using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace AspireRedis.Regions.Tests.WriteGuard;

/// <summary>Tests the reads of a service whose server has data, but no write permit.</summary>
public sealed class StandbyReadTests(RedisFixture fixture) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Region_without_a_permit_replays_lists_and_counts_states_that_lack_a_property()
    {
        var options = ConfigurationOptions.Parse(fixture.ConnectionString);
        await using var active = await RedisDeployment.ConnectAsync(options);
        await using var writer = Build<Wallet>(active, _ => new Wallet(10), wallet => new Wallet(wallet.Balance + 10));
        await DepositAsync<Wallet>(writer, "short", count: 3);
        await DepositAsync<Wallet>(writer, "long", count: 250);

        var address = fixture.Redis.Topology.Primary.Address;
        var region = new RegionDefinition { Name = "b", ConnectionString = $"{address},serviceName=none", Servers = $"{address}" };
        await using var monitor = new RegionMonitor(new RegionOptions { Name = "b", Regions = { region } });
        await using var standby = await RedisDeployment.ConnectAsync(options, guard: monitor);
        await using var reader = Build<CountingWallet>(standby, _ => new(10, 1), wallet => new(wallet.Balance + 10, wallet.Deposits + 1));
        var store = reader.GetRequiredService<IRedisStore>();

        Assert.Equal(new CountingWallet(30, 3), await store.GetAsync<CountingWallet>("short"));
        var page = await store.Query(ByBalance<CountingWallet>()).From(100).ToPageAsync();
        Assert.Equal(new CountingWallet(2500, 250), Assert.Single(page.Items).Value);
        Assert.Equal(1, await store.Query(ByBalance<CountingWallet>()).Before(100).CountAsync());
        await Assert.ThrowsAsync<RegionNotActiveException>(() => DepositAsync<CountingWallet>(reader, "short", count: 1));
    }

    private static OrderedIndex<T, int> ByBalance<T>()
        where T : Wallet
        => new("by-balance", wallet => wallet.Balance);

    private static ServiceProvider Build<T>(RedisDeployment redis, Func<Deposited, T> start, Func<T, T> deposit)
        where T : Wallet
    {
        var builder = new ServiceCollection().AddSingleton(redis).AddRedisCoordinationCore().NamedAfterHost().Record<T>(record => record
            .Name("wallet")
            .Index(ByBalance<T>())
            .StartsWith(start)
            .Fold<Deposited>((wallet, _) => deposit(wallet)));
        return builder.Services.BuildServiceProvider();
    }

    private static Task<long[]> DepositAsync<T>(ServiceProvider services, string id, int count)
        where T : class
    {
        var events = Enumerable.Repeat(new Deposited(), count);
        return services.GetRequiredService<IRedisStore>()
            .TransactAsync(tx => Task.WhenAll(events.Select(deposited => tx.AppendAsync<T>(id, deposited))));
    }

    [RedisName("wallet")]
    internal record Wallet(int Balance);

    [RedisName("counting-wallet")]
    internal sealed record CountingWallet(int Balance, int Deposits = 0) : Wallet(Balance);

    [RedisName("deposited")]
    internal sealed record Deposited;
}
