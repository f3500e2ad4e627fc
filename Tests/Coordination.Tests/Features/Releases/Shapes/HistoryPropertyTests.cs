using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases.Shapes;

/// <summary>Tests old code beside a release whose events have gained a property, and whose state has a new version.</summary>
public sealed class HistoryPropertyTests(RedisFixture servers) : ReleaseHosts, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }

    // A transaction replays at most 100 events itself.
    [Theory]
    [InlineData(1)]
    [InlineData(150)]
    public async Task Old_code_uses_a_history_with_a_category_and_new_code_computes_its_own_state_again(int count)
    {
        var (old, next) = await DeployBothAsync();
        await AppendAsync<NewWallet>(next, new NewDeposit(10, Category: "toys"), count);

        var read = await old.Store().GetAsync<Wallet>("ann");
        var first = await old.Store().GetAtVersionAsync<Wallet>("ann", 1);
        await AppendAsync<Wallet>(old, new Deposit(5));

        Assert.Equal(new Wallet(10 * count), read);
        Assert.Equal(new Wallet(10), first);
        Assert.Equal(new Wallet((10 * count) + 5), await old.Store().GetAsync<Wallet>("ann"));
        Assert.Equal(new NewWallet((10 * count) + 5, Toys: 10 * count), await next.Store().GetAsync<NewWallet>("ann"));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(150)]
    public async Task Old_code_neither_reads_nor_spends_a_balance_that_lacks_a_fee(int count)
    {
        var (old, next) = await DeployBothAsync();
        await AppendAsync<NewWallet>(next, new NewDeposit(10, Fee: 1));
        await AppendAsync<NewWallet>(next, new NewDeposit(10), count);

        var failure = await Assert.ThrowsAsync<InvalidDataException>(() => old.Store().GetAsync<Wallet>("ann"));
        await Assert.ThrowsAsync<InvalidDataException>(() => old.Store().GetAtVersionAsync<Wallet>("ann", 1));
        await Assert.ThrowsAsync<InvalidDataException>(() => AppendAsync<Wallet>(old, new Deposit(-20)));

        Assert.Contains("the replay differs from the stored state", failure.Message, StringComparison.Ordinal);
        Assert.Equal(new NewWallet(9 + (10 * count), Toys: 0), await next.Store().GetAsync<NewWallet>("ann"));
        Assert.Null(await old.Store().GetAtVersionAsync<Wallet>("ann", count + 2));
    }

    private static Task<long[]> AppendAsync<T>(IHost host, object happened, int count = 1)
        where T : class
        => host.Store().TransactAsync(tx => Task.WhenAll(Enumerable.Range(0, count).Select(_ => tx.AppendAsync<T>("ann", happened))));

    private static NewWallet Apply(NewWallet wallet, NewDeposit deposit)
        => new(wallet.Balance + deposit.Amount - deposit.Fee, wallet.Toys + (deposit.Category == "toys" ? deposit.Amount : 0));

    private async Task<(IHost Old, IHost Next)> DeployBothAsync()
    {
        var old = await DeployAsync(1, redis => redis.Record<Wallet>(record => record
            .StartsWith<Deposit>(deposit => new Wallet(deposit.Amount))
            .Fold<Deposit>((wallet, deposit) => new Wallet(wallet.Balance + deposit.Amount))));
        await old.Store().TransactAsync(tx => tx.AppendAsync<Wallet>("bob", new Deposit(1)));
        await ReportAsync(old);
        var next = await DeployAsync(2, redis => redis.Record<NewWallet>(record => record
            .Version(2)
            .StartsWith<NewDeposit>(deposit => Apply(new NewWallet(0, 0), deposit))
            .Fold<NewDeposit>(Apply)));
        return (old, next);
    }

    [RedisName("fee-wallet")]
    public sealed record Wallet(int Balance);

    [RedisName("fee-wallet")]
    public sealed record NewWallet(int Balance, int Toys);

    [RedisName("fee-deposit")]
    public sealed record Deposit(int Amount);

    [RedisName("fee-deposit")]
    public sealed record NewDeposit(int Amount, string Category = "other", int Fee = 0);
}
