namespace AspireRedis.Coordination.Tests.Commits.Records;

/// <summary>Tests that a transaction refuses the mistakes that would lose a change, or a whole record.</summary>
public abstract class LostChangeCases : TestHosts
{
    private static readonly UniqueIndex<Shelf, string> s_code = new("code", shelf => shelf.Code);
    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);

    [Fact]
    public async Task Sale_is_refused_if_the_changed_stock_was_not_stored()
    {
        await StartWithSofaAsync();

        await AssertUnstoredAsync(async tx =>
        {
            (await tx.GetAsync<Shelf>("sofa"))!.Available--;
            tx.Set("ann", new Account(-100));
        });

        Assert.Null(await BalanceAsync());
    }

    [Fact]
    public async Task Function_without_a_result_is_refused_if_it_only_changes_an_object()
    {
        await StartWithSofaAsync();

        await AssertUnstoredAsync(async tx => { (await tx.GetAsync<Shelf>("sofa"))!.Buyers.Add("ann"); });
        await AssertUnstoredAsync(async tx => { (await tx.FindAsync(s_code, "S1"))!.Value.Value.Available--; });
    }

    [Fact]
    public async Task Change_after_the_last_Set_is_refused()
    {
        await StartWithSofaAsync();

        await AssertUnstoredAsync(async tx =>
        {
            var shelf = await tx.GetAsync<Shelf>("sofa");
            tx.Set("sofa", shelf!);
            shelf!.Available--;
        });
        await AssertUnstoredAsync(async tx =>
        {
            tx.Set("sofa", new Shelf { Available = 5 });
            (await tx.GetAsync<Shelf>("sofa"))!.Available--;
        });
    }

    [Fact]
    public async Task Changed_object_may_be_stored_as_a_copy_or_under_other_ids()
    {
        await StartWithSofaAsync();

        await Store.TransactAsync(async tx =>
        {
            var shelf = await tx.GetAsync<Shelf>("sofa");
            shelf!.Buyers.Add("ann");
            tx.Set("sofa", shelf with { Available = 0 });
        });
        await Store.TransactAsync(async tx =>
        {
            var template = await tx.GetAsync<Shelf>("sofa");
            foreach (var id in (string[])["bed", "desk"])
            {
                template!.Code = id;
                tx.Set(id, template);
            }
        });

        Assert.Equivalent(new Shelf { Code = "S1", Buyers = ["ann"] }, await Store.GetAsync<Shelf>("sofa"), strict: true);
        Assert.Equal("bed", (await Store.GetAsync<Shelf>("bed"))!.Code);
        Assert.Equal("desk", (await Store.GetAsync<Shelf>("desk"))!.Code);
    }

    [Fact]
    public async Task Function_that_only_reads_may_change_an_object_for_its_result()
    {
        await StartWithSofaAsync();

        var preview = await Store.TransactAsync(async tx =>
        {
            var shelf = await tx.GetAsync<Shelf>("sofa");
            shelf!.Available = 99;
            return shelf;
        });

        Assert.Equal(99, preview.Available);
        Assert.Equal(1, (await Store.GetAsync<Shelf>("sofa"))!.Available);
    }

    [Fact]
    public async Task Object_that_differs_from_its_JSON_after_each_read_does_not_count_as_changed()
    {
        var old = await StoreAsync(redis => redis.Record<Account>(record => record.Name("customer")));
        await old.WriteAsync(tx => tx.Set("bob", new Account(1)));
        var current = await StoreAsync(redis => redis.Record<Customer>(record => record.Name("customer")));

        await current.TransactAsync(async tx => tx.Set("ann", new Customer { Balance = (await tx.GetAsync<Customer>("bob"))!.Balance }));

        Assert.Equal(1, await BalanceAsync());
    }

    [Fact]
    public async Task Set_without_a_time_is_refused_for_a_record_that_expires()
    {
        await StartAsync();
        await Store.WriteAsync(tx =>
        {
            tx.Set("ann", new Account(1));
            tx.Set("hold", new Account(1), s_hour);
        });

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => Store.TransactAsync(async tx =>
        {
            await CreditAsync(tx, "ann");
            await CreditAsync(tx, "hold");
        }));

        Assert.Matches("'account:{default}:hold' expires.*keepTimeToLive.*InfiniteTimeSpan", refusal.Message);
        Assert.Equal((1, 1), (await BalanceAsync("ann"), await BalanceAsync("hold")));
    }

    [Fact]
    public async Task Earlier_change_in_the_same_transaction_decides_whether_a_record_expires()
    {
        await StartAsync();
        await Store.WriteAsync(tx => tx.Set("ann", new Account(1), s_hour));

        await Assert.ThrowsAsync<InvalidOperationException>(() => Store.WriteAsync(tx =>
        {
            tx.Set("new", new Account(1), s_hour);
            tx.Set("new", new Account(2));
        }));
        await Assert.ThrowsAsync<ArgumentException>(() => Store.WriteAsync(tx => tx.Set("new", new Account(1), s_hour, keepTimeToLive: true)));
        await Store.WriteAsync(tx =>
        {
            tx.Delete<Account>("ann");
            tx.Set("ann", new Account(2));
        });

        Assert.Null(await BalanceAsync("new"));
        Assert.Equal(2, await BalanceAsync());
        Assert.Null(await Get<DeploymentRoot>().Backend.Storage.TimeToLiveAsync("account:{default}:ann"));
    }

    [Fact]
    public async Task Expiry_that_another_caller_has_added_meanwhile_runs_the_function_again()
    {
        await StartAsync();
        await CreditAsync();
        var hasRead = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var hasChanged = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var crediting = Store.TransactAsync(async tx =>
        {
            var account = await tx.GetAsync<Account>("ann");
            hasRead.TrySetResult();
            await hasChanged.Task;
            if (account!.Balance > 0)
            {
                await CreditAsync(tx);
            }
        });

        await hasRead.Task;
        await Store.WriteAsync(tx => tx.Set("ann", new Account(0), s_hour));
        hasChanged.SetResult();

        await crediting;
        Assert.Equal(0, await BalanceAsync());
    }

    private async Task StartWithSofaAsync()
    {
        await StartAsync(redis => redis.Record<Shelf>(record => record.Index(s_code)));
        await Store.WriteAsync(tx => tx.Set("sofa", new Shelf { Code = "S1", Available = 1 }));
    }

    private async Task AssertUnstoredAsync(Func<IRedisTransaction, Task> function)
    {
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => Store.TransactAsync(function));

        Assert.Matches("'shelf:{default}:sofa' without storing it.*Set", refusal.Message);
        Assert.Equivalent(new Shelf { Code = "S1", Available = 1 }, await Store.GetAsync<Shelf>("sofa"), strict: true);
    }

    [RedisName("shelf")]
    public sealed record Shelf
    {
        public string? Code { get; set; }

        public int Available { get; set; }

        public List<string> Buyers { get; init; } = [];
    }

    public sealed class Customer
    {
        public long Balance { get; set; }

        [DefaultIfMissing]
        public Guid Token { get; set; } = Guid.NewGuid();
    }
}
