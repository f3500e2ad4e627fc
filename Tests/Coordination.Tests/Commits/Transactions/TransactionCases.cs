using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Commits.Transactions;

/// <summary>Tests transactions on every topology.</summary>
public abstract class TransactionCases(IRedisFixture redis) : TransactionTestBase(redis)
{
    private string Stream => $"events:{_name}:{{default}}";

    [Fact]
    public async Task Records_events_timers_and_indexes_are_committed_together()
    {
        var all = new OrderedIndex<Account, int>("all", account => account.Balance > 1 ? 0 : null);
        await using var host = await StartIndexedAsync(all);

        var balance = await host.Store.TransactAsync(async tx =>
        {
            await tx.CreditAsync("a", 5);
            tx.Set("brief", new Account(1), TimeSpan.FromHours(1));
            tx.Publish(new Credited("a", 5));
            tx.Schedule(new Credited("a"), TimeSpan.FromHours(1), "later");
            return await tx.BalanceAsync("a");
        });

        Assert.Equal((5, 5), (balance, await host.Store.BalanceAsync("a")));
        Assert.Equal("5", Assert.Single(await host.Database.StreamRangeAsync(Stream)).Fields()["amount"]);
        Assert.Equal(1, await host.Database.SortedSetLengthAsync($"{Stream}:schedule"));
        Assert.Equal([new("a", new Account(5))], (await host.Store.Query(all).ToPageAsync()).Items);
        Assert.Null((await host.Store.Query(all).ToPageAsync(count: 1)).Next);
        Assert.InRange((await host.Database.KeyTimeToLiveAsync($"{_name}:{{default}}:brief"))!.Value.TotalMinutes, 50, 60);

        await host.Store.WriteAsync(tx =>
        {
            tx.Delete<Account>("a");
            tx.CancelScheduled<Credited>("later");
        });
        Assert.Equal(0, await host.Database.KeyExistsAsync(
            [$"{_name}:{{default}}:a", $"{Stream}:schedule", $"{Stream}:scheduled", $"index:{_name}:{{default}}:all"]));
    }

    [Fact]
    public async Task Transaction_that_throws_commits_nothing()
    {
        await using var host = await StartAsync();

        await Assert.ThrowsAsync<FormatException>(() => host.Store.TransactAsync(async tx =>
        {
            await tx.CreditAsync("a");
            tx.Publish(new Credited("a"));
            throw new FormatException();
        }));

        Assert.Equal(0, await host.Database.KeyExistsAsync([$"{_name}:{{default}}:a", Stream]));
    }

    [Fact]
    public async Task Commit_that_Redis_rejects_writes_nothing_and_harms_no_other_caller()
    {
        await using var host = await StartAsync();
        await host.Database.StringSetAsync(Stream, "not a stream");
        var name = RecordType.LockOf($"{_name}:{{default}}:a");
        var held = await host.Leases.AcquireAsync(name, s_long);
        // Each of these calls reads the write of the one before it.
        var calls = Enumerable.Range(0, 9).Select(i => host.Store.TransactAsync(async tx =>
        {
            await tx.CreditAsync("a");
            if (i == 4)
            {
                tx.Publish(new Credited("a"));
            }
        }, s_patient)).ToList();

        await UntilQueuedAsync(host, name);
        await held.DisposeAsync();

        var rejection = await Assert.ThrowsAsync<TransactionRejectedException>(() => calls[4]);
        Assert.Contains(Stream, rejection.Message, StringComparison.Ordinal);
        calls.RemoveAt(4);
        await Task.WhenAll(calls);
        Assert.Equal(8, await host.Store.BalanceAsync("a"));
    }

    [Theory]
    [InlineData("returns")]
    [InlineData("throws")]
    [InlineData("writes")]
    public async Task Transaction_is_retried_when_its_reads_straddle_another_commit(string ending)
    {
        await using var host = await StartAsync();
        await using var other = await StartAsync();
        var (hasRead, hasMoved, runs) = (new TaskCompletionSource(), new TaskCompletionSource(), 0);
        var total = host.Store.TransactAsync(async tx =>
        {
            runs++;
            var first = await tx.BalanceAsync("a");
            hasRead.TrySetResult();
            await hasMoved.Task;
            var sum = first + await tx.BalanceAsync("b");
            if (ending == "writes")
            {
                tx.Set("sum", new Account(sum));
            }
            return sum == 0 || ending != "throws" ? sum : throw new FormatException();
        }, s_patient);
        await hasRead.Task;

        await other.Store.TransactAsync(async tx => await tx.CreditAsync("a", -7) + await tx.CreditAsync("b", 7));
        hasMoved.SetResult();

        Assert.Equal((0, 2, 0), (await total, runs, await host.Store.BalanceAsync("sum")));
    }

    [Fact]
    public async Task Heavily_contended_record_loses_no_update_and_starves_no_caller()
    {
        TestHost[] hosts = [await StartAsync(), await StartAsync(), await StartAsync()];
        var maxRuns = 0;

        var balances = await Task.WhenAll(hosts.SelectMany(host => Enumerable.Range(0, 10).Select(async _ =>
        {
            List<long> seen = [];
            for (var i = 0; i < 20; i++)
            {
                var runs = 0;
                seen.Add(await host.Store.TransactAsync(tx =>
                {
                    InterlockedMax(ref maxRuns, ++runs);
                    tx.Publish(new Credited("hot"));
                    return tx.CreditAsync("hot");
                }, s_patient));
            }
            return seen;
        })));

        Assert.Equal(Enumerable.Range(1, 600).Select(i => (long)i), balances.SelectMany(seen => seen).Order());
        Assert.Equal(600, await hosts[0].Database.StreamLengthAsync(Stream));
        Assert.InRange(maxRuns, 2, 4);
        await Task.WhenAll(hosts.Select(host => host.DisposeAsync().AsTask()));

        static void InterlockedMax(ref int max, int value)
        {
            for (var seen = max; value > seen; seen = max)
            {
                Interlocked.CompareExchange(ref max, value, seen);
            }
        }
    }

    [Fact]
    public async Task Write_waits_while_another_process_holds_the_lock_of_the_record()
    {
        await using var host = await StartAsync();
        var name = RecordType.LockOf($"{_name}:{{default}}:a");
        var held = await host.Leases.AcquireAsync(name, s_long);

        var writing = host.Store.WriteAsync(tx => tx.Set("a", new Account(1)), s_patient);

        await UntilQueuedAsync(host, name);
        Assert.Null(await host.Store.GetAsync<Account>("a"));
        await held.DisposeAsync();
        await writing;
        Assert.Equal(1, await host.Store.BalanceAsync("a"));
    }

    [Fact]
    public async Task Transactions_that_only_read_the_same_record_never_wait_for_each_other()
    {
        const int Callers = 50;
        await using var host = await StartAsync();
        TaskCompletionSource[] allHaveRead = [new(), new()];
        var hasChanged = new TaskCompletionSource();
        var reads = new int[2];
        var calls = Enumerable.Range(0, Callers).Select(i => host.Store.TransactAsync(async tx =>
        {
            var fee = await tx.BalanceAsync("fee");
            if (Interlocked.Increment(ref reads[fee]) == Callers)
            {
                allHaveRead[fee].SetResult();
            }
            await Task.WhenAll(allHaveRead[fee].Task, hasChanged.Task);
            return await tx.CreditAsync($"{i}", fee);
        }, s_patient)).ToList();

        await allHaveRead[0].Task.WaitAsync(Eventually.DefaultBound);
        await host.Store.TransactAsync(tx => tx.CreditAsync("fee"));
        hasChanged.SetResult();

        // The second runs also wait until all of them have read.
        Assert.All(await Task.WhenAll(calls).WaitAsync(Eventually.DefaultBound), balance => Assert.Equal(1, balance));
    }

    [Fact]
    public async Task Transaction_commits_while_the_next_transaction_for_its_lock_is_still_running()
    {
        await using var host = await StartAsync();
        var held = await host.Leases.AcquireAsync(_name, s_long);
        var options = new RedisTransactionOptions { Locks = [_name], Timeout = s_patient.Timeout };
        var quick = host.Store.TransactAsync(tx => tx.CreditAsync("a"), options);
        await UntilQueuedAsync(host, _name);
        var gate = new TaskCompletionSource();
        var hasRun = new TaskCompletionSource();
        var slow = host.Store.TransactAsync(async tx =>
        {
            var balance = await tx.CreditAsync("a");
            await (hasRun.TrySetResult() ? Task.CompletedTask : gate.Task);
            return balance;
        }, options);
        await hasRun.Task.WaitAsync(Eventually.DefaultBound);

        await held.DisposeAsync();

        Assert.Equal(1, await quick.WaitAsync(Eventually.DefaultBound));
        gate.SetResult();
        Assert.Equal(2, await slow);
    }

    [Fact]
    public async Task Transaction_that_reads_synchronously_completes_after_a_conflict()
    {
        await using var host = await StartAsync();
        var name = RecordType.LockOf($"{_name}:{{default}}:a");
        var held = await host.Leases.AcquireAsync(name, s_long);
        var blocking = Task.Run(() => host.Store.WriteAsync(tx => { tx.CreditAsync("a").GetAwaiter().GetResult(); }, s_patient));
        await UntilQueuedAsync(host, name);

        await held.DisposeAsync();

        await blocking.WaitAsync(Eventually.DefaultBound);
        Assert.Equal(1, await host.Store.BalanceAsync("a"));
    }

    [Fact]
    public async Task New_transaction_does_not_overtake_a_caller_that_is_waiting_for_the_lock()
    {
        await using var host = await StartAsync();
        await using var other = await StartAsync();
        await using var expired = await other.Leases.AcquireAsync(_name, s_long);
        var waiting = s_long with { WaitTimeout = s_patient.Timeout, HandoffTimeout = TimeSpan.FromMinutes(1) };
        var waiter = other.Leases.AcquireAsync(_name, waiting);
        await UntilQueuedAsync(host, _name);
        // The lock now has a waiter, but no holder.
        await host.Database.KeyDeleteAsync(LeaseKeys.Of(_name).Lease);

        var credit = host.Store.TransactAsync(tx => tx.CreditAsync("a"), new() { Locks = [_name], Timeout = s_patient.Timeout });

        await Task.WhenAny(credit, waiter);
        Assert.Equal(0, await host.Store.BalanceAsync("a"));
        await (await waiter).DisposeAsync();
        Assert.Equal(1, await credit);
    }

    [Fact]
    public async Task Holder_that_lost_its_lease_commits_nothing()
    {
        await using var host = await StartAsync();
        await using var lease = await host.Leases.AcquireAsync(_name, s_long);
        var options = new RedisTransactionOptions { Leases = [lease] };
        await host.Store.TransactAsync(tx => tx.CreditAsync("a"), options);

        // The holder has not noticed the loss, and nobody else has written.
        await host.Database.KeyDeleteAsync(LeaseKeys.Of(_name).Lease);

        await Assert.ThrowsAsync<LeaseLostException>(() => host.Store.TransactAsync(tx => tx.CreditAsync("a"), options));
        Assert.Equal((1, false), (await host.Store.BalanceAsync("a"), lease.IsHeld));
    }

    [Fact]
    public async Task Transaction_checks_the_fencing_token_of_a_lease_from_an_external_provider()
    {
        await using var host = await StartAsync();
        var permits = host.Get<ISemaphoreProvider>().WithPermits(1);
        await using var paused = await permits.AcquireAsync(_name, s_long);
        await host.Database.KeyDeleteAsync([$"{{{_name}}}:semaphore:holders", $"{{{_name}}}:semaphore:permits"]);
        await using var next = await permits.AcquireAsync(_name, s_long);

        await host.Store.TransactAsync(tx => tx.CreditAsync("a"), new RedisTransactionOptions { Leases = [next] });

        await Assert.ThrowsAsync<LeaseLostException>(
            () => host.Store.TransactAsync(tx => tx.CreditAsync("a"), new RedisTransactionOptions { Leases = [paused] }));
        Assert.Equal(1, await host.Store.BalanceAsync("a"));
    }

    [Fact]
    public async Task Transaction_that_crosses_partitions_fails_and_names_both_keys()
    {
        var partitions = new Partitions("accounts", 8);
        await using var host = await StartAsync(partitions);
        var (a, b) = ($"{_name}:{partitions.TagOf("a")}:a", $"{_name}:{partitions.TagOf("b")}:b");
        await host.Store.TransactAsync(async tx =>
        {
            await tx.CreditAsync("a");
            await tx.CreditAsync("a/savings");
            tx.Schedule(new Credited("a"), TimeSpan.FromHours(1), "a/interest");
        }, new RedisTransactionOptions { Locks = [partitions.LockName(_name, "a")] });

        var records = await Assert.ThrowsAsync<PartitionException>(
            () => host.Store.TransactAsync(async tx => await tx.CreditAsync("a") + await tx.CreditAsync("b")));
        await Assert.ThrowsAsync<PartitionException>(
            () => host.Store.TransactAsync(tx => tx.CreditAsync("a"), new RedisTransactionOptions { Locks = [_name] }));
        await Assert.ThrowsAsync<PartitionException>(() => host.Store.WriteAsync(tx =>
        {
            tx.Set("a", new Account(9));
            tx.Publish(new Audited("in the default partition"));
        }));
        await Assert.ThrowsAsync<ArgumentException>(
            "key", () => host.Store.WriteAsync(tx => tx.Schedule(new Credited("a"), TimeSpan.Zero, "b")));

        Assert.Contains($"'{a}' and '{b}'", records.Message, StringComparison.Ordinal);
        Assert.Equal((1, 0), (await host.Store.BalanceAsync("a"), await host.Store.BalanceAsync("b")));
    }

    [Fact]
    public async Task Process_with_a_different_partition_count_fails_before_it_writes()
    {
        await using var right = await StartAsync(new Partitions("accounts", 4));
        await right.Store.WriteAsync(tx =>
        {
            tx.Set("a", new Account(1));
            tx.Publish(new Credited("a"));
        });
        await using var wrong = await StartWithAsync(app => app.Named(_name).Configure(options => options.ApplicationName = _name));

        await Assert.ThrowsAsync<PartitionException>(() => wrong.Store.GetAsync<Account>("a"));
        await Assert.ThrowsAsync<PartitionException>(() => wrong.Store.TransactAsync(tx => tx.BalanceAsync("a")));
        await Assert.ThrowsAsync<PartitionException>(() => wrong.Store.WriteAsync(tx =>
        {
            tx.Publish(new Audited("first"));
            tx.Publish(new Credited("a"));
        }));

        Assert.False(await wrong.Database.KeyExistsAsync($"events:{_name}-audited:{{default}}"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Index_is_listed_in_pages_across_partitions_while_it_changes(bool descending)
    {
        var all = new OrderedIndex<Account, double>("all", account => account.Balance % 4 * 0.1);
        await using var host = await StartIndexedAsync(all, new Partitions("accounts", 3));
        var entries = Enumerable.Range(0, 30).Select(i => new IndexEntry(i % 4 * 0.1, $"{"aBé"[i % 3]}{i}")).ToList();
        await Task.WhenAll(entries.Select((entry, i) => host.Store.WriteAsync(tx => tx.Set(entry.Id, new Account(i)))));
        entries.Sort(IndexEntry.Order);

        var query = descending ? host.Store.Query(all).Descending() : host.Store.Query(all);
        List<string> listed = [];
        string? cursor = null;
        for (var pages = 0; pages == 0 || cursor is not null; pages++)
        {
            (var items, cursor) = await query.ToPageAsync(count: 4, cursor);
            listed.AddRange(items.Select(item => item.Key));
            if (pages % 2 == 0)
            {
                await host.Store.WriteAsync(tx => tx.Delete<Account>(items[^1].Key));
            }
        }

        Assert.Equal((descending ? entries.AsEnumerable().Reverse() : entries).Select(entry => entry.Id), listed);
        await Assert.ThrowsAsync<ArgumentException>("cursor", () => host.Store.Query(all).ToPageAsync(cursor: "nonsense"));
    }

    [Fact]
    public Task Record_history_migration_and_erasure_work_in_all_partitions()
        => RecordTour.RunAsync(_name, StartWithAsync);

    [Fact]
    public async Task Expired_record_is_removed_from_its_index()
    {
        var all = new OrderedIndex<Account, long>("all", account => account.Balance);
        await using var host = await StartIndexedAsync(all);
        await host.Store.WriteAsync(tx => tx.Set("gone", new Account(0), TimeSpan.FromHours(1)));
        await host.Database.KeyExpireAsync($"{_name}:{{default}}:gone", TimeSpan.Zero);

        Assert.Empty((await host.Store.Query(all).ToPageAsync()).Items);

        await IndexSweeper.SweepAsync(host.Get<DeploymentRoot>().Store, DateTimeOffset.UtcNow.AddDays(1), default);
        Assert.Equal(0, await host.Database.KeyExistsAsync([$"index:{_name}:{{default}}:all", $"index:{_name}:{{default}}:@expiring"]));
    }

    [Fact]
    public async Task Transaction_misuse_throws_an_explanatory_error()
    {
        await using var host = await StartAsync();
        var kept = await host.Store.TransactAsync(Task.FromResult);
        await host.Database.StringSetAsync($"{_name}:{{default}}:foreign", "other data");

        Assert.Throws<InvalidOperationException>(() => kept.Set("a", new Account(0)));
        await Assert.ThrowsAsync<InvalidOperationException>(() => host.Store.TransactAsync(_ => host.Events.PublishAsync(new Audited("x"))));
        await Assert.ThrowsAsync<InvalidOperationException>(() => host.Store.GetAsync<List<int>>("a"));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>("Timeout", () => host.Store.WriteAsync(_ => { }, new() { Timeout = default }));
        await Assert.ThrowsAsync<ArgumentException>("id", () => host.Store.TransactAsync(tx => tx.BalanceAsync(new string('x', 513))));
        await Assert.ThrowsAsync<InvalidDataException>(() => host.Store.TransactAsync(tx => tx.CreditAsync("foreign")));
        await Assert.ThrowsAsync<InvalidOperationException>(
            () => host.Store.WriteAsync(tx => Enumerable.Range(0, 10_001).ToList().ForEach(i => tx.Delete<Account>($"{i}"))));
    }
}

[Trait("Speed", "Fast")]
public sealed class TransactionTests(RedisFixture redis) : TransactionCases(redis), IClassFixture<RedisFixture>;

[Collection(SharedClusterCollection.Name)]
public sealed class ClusterTransactionTests(ClusterFixture redis) : TransactionCases(redis);

[Collection(SharedSentinelsCollection.Name)]
[Trait("Speed", "Long")]
public sealed class SentinelTransactionTests(SentinelFixture redis) : TransactionCases(redis);
