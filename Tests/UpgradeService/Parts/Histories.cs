namespace AspireRedis.UpgradeService.Parts;

[RedisName("wallet")]
internal sealed record Wallet(int Balance);

[RedisName("wallet-opened")]
internal sealed record WalletOpened(string Bank);

[RedisName("deposited")]
internal sealed record Deposited(string Bank, int Amount);

/// <summary>A row whose checksum depends on each event of a wallet, and on their order.</summary>
[RedisName("wallet-row")]
internal sealed record WalletRow(long Checksum);

[RedisName("bank-total")]
internal sealed record BankTotal(int Amount);

/// <summary>Histories, and their projections if the release has them. Each check appends 1,000 to each wallet.</summary>
internal sealed class Histories : Part
{
    private static readonly (string Id, int Deposits)[] s_wallets = [("w0", 250), ("w1", 3), ("w2", 10)];

    public override RedisAccessRules Allow(RedisAccessRules rules)
    {
#if !FORMAT_1
        rules = rules.Projects("wallet-row", "wallet").Projects("bank-total", "wallet");
#endif
        return rules.Histories("wallet").Publishes("events:wallet-opened", "events:deposited");
    }

    public override void Declare(RedisCoordinationBuilder redis, bool works)
    {
        redis.Record<Wallet>(record => record
            .StartsWith<WalletOpened>(_ => new Wallet(0))
            .Fold<Deposited>((wallet, deposited) => new Wallet(wallet.Balance + deposited.Amount)));
#if !FORMAT_1
        if (works)
        {
            redis.Record<WalletRow>(record => record.WithIndexes().Projects<Wallet>(new WalletRow(0), wallet => wallet
                .On<Deposited>((row, e) => new WalletRow(Mix(row.Checksum, e.Event.Amount)))));
            redis.Partition("banks", 4).Record<BankTotal>(record => record.Projects<Wallet>(new BankTotal(0), wallet => wallet
                .On<Deposited>(e => e.Event.Bank, (total, e) => new BankTotal(total.Amount + e.Event.Amount))));
        }
#endif
    }

    public override async Task BeginAsync()
    {
        foreach (var (id, deposits) in s_wallets)
        {
            await AppendAsync(id, [new WalletOpened("north"), .. Numbers(1, deposits - 2).Select(n => new Deposited("north", n))]);
        }

        await AppendAsync("closed", new WalletOpened("south"), new Deposited("south", 5));
#if !FORMAT_1
        foreach (var id in new[] { "w0", "w1", "w2", "closed" })
        {
            await Store.CatchUpAsync<Wallet>(id);
        }

        await UntilBuiltAsync();
#endif
    }

    public override async Task AddWhileDownAsync()
    {
        await Store.WriteAsync(tx => tx.Delete<Wallet>("closed"));
        foreach (var (id, deposits) in s_wallets)
        {
            await AppendAsync(id, new Deposited("north", deposits - 1), new Deposited("north", deposits));
            Notes.Add($"history {id}", StampsOf(await Store.ReadHistoryAsync<Wallet>(id).ToListAsync()));
        }
    }

    public override async Task FinishAsync()
    {
        foreach (var (id, deposits) in s_wallets)
        {
            await DepositAsync(id, expectedVersion: deposits + Run);
            await ExpectExceptionAsync<VersionConflictException>(
                $"an append to {id} with an old version", () => DepositAsync(id, expectedVersion: deposits + Run));
        }

#if !FORMAT_1
        await UntilBuiltAsync();
        await EventuallyAsync("the projections", ExpectedRows(), DescribeRowsAsync);
#endif
    }

    public override async Task VerifyAsync()
    {
        foreach (var (id, deposits) in s_wallets)
        {
            var history = await Store.ReadHistoryAsync<Wallet>(id).ToListAsync();
            var amounts = history.Select(entry => entry.Event).OfType<Deposited>().Select(deposit => deposit.Amount);
            Expect($"the deposits of {id}", AmountsOf(deposits).Joined(), amounts.Joined());
            Expect($"the ids and times of {id} are unchanged", true, Notes.Of($"history {id}")[0] == StampsOf(history.Take(deposits + 1)));
            Expect($"the wallet {id}", new Wallet(AmountsOf(deposits).Sum()), await Store.GetAsync<Wallet>(id));
            Expect($"the wallet {id} at version 3", new Wallet(3), await Store.GetAtVersionAsync<Wallet>(id, 3));
#if !FORMAT_1
            Expect($"the users of {id}", "zoë", history.Select(entry => entry.Headers.GetValueOrDefault("user")).Distinct().Joined());
#endif
        }

        Expect("the deleted wallet", null, await Store.GetAsync<Wallet>("closed"));
#if !FORMAT_1
        Expect("the projections", ExpectedRows(), await DescribeRowsAsync());
#endif
    }

    private static Task<long> DepositAsync(string id, long expectedVersion)
        => Store.TransactAsync(tx => tx.AppendAsync<Wallet>(id, new Deposited("north", 1000), expectedVersion), Patience);

    private static async Task AppendAsync(string id, params object[] events)
    {
        foreach (var chunk in events.Chunk(50))
        {
            await Store.TransactAsync(
                async tx =>
                {
                    foreach (var happened in chunk)
                    {
                        await tx.AppendAsync<Wallet>(id, happened);
                    }
                },
                Patience);
        }
    }

    private static IEnumerable<int> AmountsOf(int deposits) => Numbers(1, deposits).Concat(Enumerable.Repeat(1000, Run));

    private static string StampsOf(IEnumerable<HistoryEntry> history)
        => history.Select(entry => $"{entry.Version}/{entry.EventId}/{entry.OccurredAt:O}").Joined();

#if !FORMAT_1
    private static long Mix(long checksum, int amount) => ((checksum * 31) + amount) % 1_000_003;

    private static Task UntilBuiltAsync()
        => EventuallyAsync("the unfinished builds", "", async () => (await Get<IRecordMigrations>().ListAsync()).Joined());

    private static string ExpectedRows()
    {
        var rows = s_wallets.Select(wallet => $"{wallet.Id}={AmountsOf(wallet.Deposits).Aggregate(0L, Mix)}");
        var total = s_wallets.Sum(wallet => AmountsOf(wallet.Deposits).Sum());
        return $"{rows.Joined()} {total}";
    }

    private static async Task<string> DescribeRowsAsync()
    {
        var rows = await Indexes.ListWalletRowsAsync();
        var total = await Store.GetAsync<BankTotal>("north");
        return $"{rows.Items.Select(row => $"{row.Key}={row.Value.Checksum}").Joined()} {total?.Amount}";
    }
#endif
}
