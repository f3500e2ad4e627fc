using System.Text.Json.Serialization;
using AspireRedis.LocalServers;

namespace AspireRedis.Coordination.Tests.Commits.Records;

/// <summary>Tests records that are the fold of their events, and the erasure of events.</summary>
public abstract class HistoryCases : TestHosts
{
    private static readonly OrderedIndex<Account, long> s_byBalance = new("by-balance", account => account.Balance);

    [Fact]
    public async Task Appending_events_updates_the_record_and_its_history_and_publishes_them()
    {
        await StartAsync(redis => Declare(redis).AddHandler<Credited, Handler>("bank"));

        await Store.TransactAsync(tx => Task.WhenAll(
            Enumerable.Range(0, 130).Select(_ => tx.AppendAsync<Account>("ann", new Credited("ann")))));
        await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => AppendAsync(10)));

        var history = await Store.ReadHistoryAsync<Account>("ann").ToListAsync();
        Assert.Equal(Enumerable.Range(1, 150), history.Select(entry => (int)entry.Version));
        Assert.Equal(new Credited("ann", 10), history[^1].Event);
        Assert.Equal(330, await BalanceAsync());
        Assert.Equal(new Account(140), await Store.GetAtVersionAsync<Account>("ann", 131));
        Assert.Null(await Store.GetAtVersionAsync<Account>("ann", 151));
        Assert.Equal([new("ann", new Account(330))], (await Store.Query(s_byBalance).ToPageAsync()).Items);
        await SoonAsync(async () => Assert.Equal(
            history.Select(entry => entry.EventId).Order(), Deliveries.Select(delivery => delivery.Context.EventId).Order()));
    }

    [Fact]
    public async Task Concurrent_appends_of_one_transaction_keep_the_order_of_their_calls()
    {
        await StartAsync(redis => Declare(redis));
        List<Credited> events = [.. Enumerable.Range(1, 20).Select(amount => new Credited("ann", amount))];

        await Store.TransactAsync(tx => Task.WhenAll(events.Select(credited => tx.AppendAsync<Account>("ann", credited))));

        Assert.Equal<object>(events, await Store.ReadHistoryAsync<Account>("ann").Select(entry => entry.Event).ToListAsync());
    }

    [Fact]
    public async Task One_of_many_appends_with_the_same_expected_version_succeeds()
    {
        await StartAsync(redis => Declare(redis));
        await AppendAsync(1, expectedVersion: 0);

        var failures = await Task.WhenAll(Enumerable.Range(0, 10).Select(_ => Record.ExceptionAsync(() => AppendAsync(1, 1)).AsTask()));

        Assert.Equal(Enumerable.Repeat(2L, 9), failures.OfType<VersionConflictException>().Select(e => e.ActualVersion));
        Assert.Equal(2, await Store.TransactAsync(tx => tx.GetVersionAsync<Account>("ann")));
    }

    [Fact]
    public async Task Append_that_fails_at_once_prevents_the_commit_even_if_it_is_not_awaited()
    {
        await StartAsync(redis => Declare(redis));
        await AppendAsync(10);

        await Assert.ThrowsAsync<VersionConflictException>(() => Store.TransactAsync(async tx =>
        {
            // The first append reads the record, so the second does not wait for Redis.
            await tx.AppendAsync<Account>("ann", new Credited("ann"));
            _ = tx.AppendAsync<Account>("ann", new Credited("ann"), expectedVersion: 0);
        }));

        Assert.Equal(10, await BalanceAsync());
    }

    [Fact]
    public async Task Event_sourced_record_changes_only_through_its_declared_events()
    {
        await StartAsync(redis => Declare(redis, hasIndex: false));
        await AppendAsync(1);
        var old = await StoreAsync();

        await Assert.ThrowsAsync<InvalidOperationException>(() => Store.WriteAsync(tx => tx.Set("bob", new Account(5))));
        await Assert.ThrowsAsync<InvalidOperationException>(() => old.WriteAsync(tx => tx.Set("ann", new Account(5))));
        await Assert.ThrowsAsync<InvalidOperationException>(
            () => Store.TransactAsync(tx => tx.AppendAsync<Account>("ann", new Audited(""))));
        await old.WriteAsync(tx => tx.Set("plain", new Account(5)));
        await Assert.ThrowsAsync<InvalidDataException>(() => Store.TransactAsync(tx => tx.AppendAsync<Account>("plain", new Credited(""))));
        Assert.Equal(1, await BalanceAsync());
    }

    [Fact]
    public async Task Migration_rebuilds_an_event_sourced_record_from_its_history_after_a_bug_fix()
    {
        await StartAsync(redis => Declare(redis, sign: -1));
        await AppendAsync(10);
        await AppendAsync(3);
        await Store.TransactAsync(tx => tx.AppendAsync<Account>("bob", new Credited("bob", 10)));
        var repaired = await StoreAsync(redis => Declare(redis).Record<Account>(record => record.Version(2)));
        Assert.Equal(new Account(13), await repaired.GetAsync<Account>("ann"));
        Assert.Contains(new("ann", new Account(13)), (await repaired.Query(s_byBalance).ToPageAsync()).Items);

        Assert.Empty(await repaired.MigrateAsync<Account>());

        await Assert.ThrowsAsync<InvalidDataException>(() => AppendAsync(1));
        Assert.Equal(["bob", "ann"], (await repaired.Query(s_byBalance).ToPageAsync()).Items.Select(item => item.Key));
        Assert.Equal(3, await repaired.TransactAsync(tx => tx.AppendAsync<Account>("ann", new Credited("ann"))));
    }

    [Fact]
    public async Task Old_and_new_code_append_to_a_record_that_has_a_new_property_with_a_default()
    {
        await StartAsync(redis => Declare(redis, hasIndex: false));
        await AppendAsync(10);
        var current = await StoreAsync(redis => redis.Record<LabelledAccount>(record => record
            .Name("account")
            .StartsWith<Credited>(credited => new(credited.Amount))
            .Fold<Credited>((account, credited) => account with { Balance = account.Balance + credited.Amount })
            .Fold<Audited>((account, audited) => account with { Label = audited.Note })));

        Assert.Equal(new LabelledAccount(10), await current.GetAsync<LabelledAccount>("ann"));
        await current.TransactAsync(tx => tx.AppendAsync<LabelledAccount>("ann", new Audited("checked")));
        await AppendAsync(1);

        Assert.Equal(new LabelledAccount(11, "checked"), await current.GetAsync<LabelledAccount>("ann"));
    }

    [Fact]
    public async Task History_that_could_not_be_read_back_is_refused_when_the_host_starts()
    {
        await AssertRefusedAsync(redis => redis.Record<Account>(record => record.Fold<Unlisted>((account, _) => account)), "abstract");
        await AssertRefusedAsync(redis => redis.Record<Account>(record => record.Fold<IUnlisted>((account, _) => account)), "abstract");
        await AssertRefusedAsync(redis => redis.Record<Account>(record => record.Fold<object>((account, _) => account)), "Object");
        await AssertRefusedAsync(redis => redis.Record<Account>(record => record.Version(2).Upcast<Account>(1, old => old)), "history");
        await AssertRefusedAsync(DeclareTwoEventsWithOneName, "both have the name");

        static void DeclareTwoEventsWithOneName(RedisCoordinationBuilder redis) => redis
            .ConfigureEvent<Audited>(options => options.Name = "credited")
            .ConfigureEvent<Audited>(options => options.Stream = "audits")
            .Record<Account>(record => record.Fold<Audited>((account, _) => account));

        async Task AssertRefusedAsync(Action<RedisCoordinationBuilder> configure, string reason)
        {
            var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync(redis => configure(Declare(redis))));
            Assert.Contains(reason, refusal.Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Fold_of_a_base_type_accepts_only_the_derived_events_that_it_lists()
    {
        await StartAsync(redis => redis
            .ConfigureEvent<RecordCases.SignedNote>(options => options.Stream = "signed")
            .Record<Account>(record => record
                .StartsWith<RecordCases.Payment>(payment => new((long)payment.Amount))
                .Fold<RecordCases.Note>((account, _) => account)));
        var payment = new RecordCases.CardPayment(5, IsCaptured: true);

        await Store.TransactAsync(tx => tx.AppendAsync<Account>("ann", payment));
        await Assert.ThrowsAsync<InvalidOperationException>(
            () => Store.TransactAsync(tx => tx.AppendAsync<Account>("ann", new RecordCases.SignedNote("text", "ann"))));

        Assert.Equal(payment, Assert.Single(await Store.ReadHistoryAsync<Account>("ann").ToListAsync()).Event);
        Assert.Equal(new Account(5), await Store.GetAtVersionAsync<Account>("ann", 1));
    }

    [Fact]
    public async Task Migration_finds_a_history_readable_while_an_append_is_on_its_way_to_Redis()
    {
        var append = new SlowAppend();
        await StartAsync(redis => Declare(redis).Services.InterceptCommits(append.CommitAsync));
        var appending = AppendAsync(1);
        await append.IsDelayed.Task.WaitAsync(Harness.Eventually.DefaultBound);

        await Store.TransactAsync(tx => Store.MigrationOf<Account>().MigrateAsync((Transaction)tx, "ann"));

        Assert.Equal(1, await appending);
    }

    [Fact]
    public async Task Two_versions_of_a_fold_append_to_one_record_and_each_reads_its_own_result()
    {
        await StartAsync(redis => Declare(redis, hasIndex: false));
        await AppendAsync(10);
        await AppendAsync(3);
        var current = await StoreAsync(redis => redis.Record<CountingAccount>(record => record
            .Name("account")
            .Version(2)
            .StartsWith<Credited>(credited => new(credited.Amount, Count: 1))
            .Fold<Credited>((account, credited) => new(account.Balance + credited.Amount, account.Count + 1))));

        Assert.Equal(new CountingAccount(13, Count: 2), await current.GetAsync<CountingAccount>("ann"));
        await current.TransactAsync(tx => tx.AppendAsync<CountingAccount>("ann", new Credited("ann")));
        await AppendAsync(1);

        Assert.Equal(15, await BalanceAsync());
        Assert.Equal(new CountingAccount(15, Count: 4), await current.TransactAsync(tx => tx.GetAsync<CountingAccount>("ann")));
    }

    [Fact]
    public async Task Old_code_refuses_to_apply_an_event_that_has_an_unknown_property()
    {
        await StartAsync(redis => Declare(redis, hasIndex: false));
        await Store.TransactAsync(tx => tx.AppendAsync<Account>("bob", new Credited("bob", 5)));
        var current = await StoreAsync(redis => redis
            .ConfigureEvent<CreditedWithFee>(options => options.Name = "credited")
            .Record<Account>(record => record.StartsWith<CreditedWithFee>(credited => new(credited.Amount - credited.Fee))));
        await current.TransactAsync(tx => tx.AppendAsync<Account>("ann", new CreditedWithFee("ann", 100, Fee: 3)));

        await Assert.ThrowsAsync<InvalidDataException>(() => Store.GetAtVersionAsync<Account>("ann", 1));

        Assert.Equal(97, await BalanceAsync());
        Assert.Single(await Store.ReadHistoryAsync<Account>("ann").ToListAsync());
        Assert.Equal(new Account(5), await current.GetAtVersionAsync<Account>("bob", 1));
    }

    [Fact]
    public async Task Appending_and_replaying_both_ignore_the_properties_that_are_not_stored()
    {
        await StartAsync(redis => redis.Record<Score>(record => record
            .StartsWith<Scored>(scored => new(scored.Points + scored.Bonus) { Bonus = 100 })
            .Fold<Scored>((score, scored) => new(score.Points + score.Bonus + scored.Points))));

        await Store.TransactAsync(tx => tx.AppendAsync<Score>("ann", new Scored(1) { Bonus = 10 }));
        await Store.TransactAsync(tx => tx.AppendAsync<Score>("ann", new Scored(2)));

        Assert.Equal(new Score(3), await Store.GetAsync<Score>("ann"));
        Assert.Equal(new Score(3), await Store.GetAtVersionAsync<Score>("ann", 2));
    }

    [Fact]
    public async Task Deleting_a_record_deletes_its_history()
    {
        await StartAsync(redis => Declare(redis));
        await AppendAsync(10);

        await Store.TransactAsync(async tx =>
        {
            await tx.AppendAsync<Account>("ann", new Credited("ann"));
            tx.Delete<Account>("ann");
        });

        Assert.Empty(await Store.ReadHistoryAsync<Account>("ann").ToListAsync());
        foreach (var version in new[] { "1", "2" })
        {
            Assert.Null((await Get<DeploymentRoot>().Backend.Storage.ReadAsync(new HashField("account:history:{default}:ann", version), default)).Value);
        }
        Assert.Equal(1, await AppendAsync(3, expectedVersion: 0));
    }

    [Fact]
    public async Task Erasure_deletes_handled_events_and_counts_the_unhandled_ones()
    {
        OnEvent = (message, _, _) => message.Amount < 0 ? throw new PermanentFailureException("negative") : Task.CompletedTask;
        await StartHandlerAsync();
        var groups = Get<IConsumerGroups>();
        await Store.WriteAsync(tx =>
        {
            Array.ForEach([new Credited("ann"), new Credited("bob"), new Credited("ann", -1)], message => tx.Publish(message));
            tx.Schedule(new Credited("ann"), TimeSpan.FromDays(1));
        });
        await SoonAsync(async () => Assert.True(await groups.DescribeAsync(Stream, "bank") is { Lag: 0, Pending: 0, DeadLetters: 1 }));
        await groups.CreateAsync(Stream, "stopped", StartPosition.End);
        await Events.PublishAsync(new Credited("ann", 7));
        await SoonAsync(async () => Assert.Equal(4, Deliveries.Count));

        Assert.Equal(new ErasedEvents(2, 3), await groups.EraseAsync<Credited>(message => message.AccountId == "ann"));

        Deliveries.Clear();
        await groups.RestartAsync(Stream, "bank", StartPosition.Beginning);
        await SoonAsync(async () => Assert.Equal([1, 7], Deliveries.Select(delivery => delivery.Event.Amount).Order()));
    }

    protected abstract Task SoonAsync(Func<Task> assertions);

    private static RedisCoordinationBuilder Declare(RedisCoordinationBuilder redis, int sign = 1, bool hasIndex = true)
        => redis.Record<Account>(record =>
        {
            record.StartsWith<Credited>(credited => new Account(credited.Amount));
            record.Fold<Credited>((account, credited) => new Account(account.Balance + (sign * credited.Amount)));
            if (hasIndex)
            {
                record.Index(s_byBalance);
            }
        });

    private Task<long> AppendAsync(long amount, long? expectedVersion = null)
        => Store.TransactAsync(tx => tx.AppendAsync<Account>("ann", new Credited("ann", amount), expectedVersion));

    [RedisName("i-unlisted")]
    public interface IUnlisted
    {
        long Amount { get; }
    }

    [RedisName("unlisted")]
    public abstract record Unlisted(long Amount);

    [RedisName("score")]
    public sealed record Score(long Points)
    {
        [JsonIgnore]
        public long Bonus { get; init; }
    }

    [RedisName("scored")]
    public sealed record Scored(long Points)
    {
        [JsonIgnore]
        public long Bonus { get; init; }
    }

    public sealed record LabelledAccount(long Balance, string? Label = null);

    public sealed record CountingAccount(long Balance, int Count = 0);

    public sealed record CreditedWithFee(string AccountId, long Amount = 1, long Fee = 0);

    /// <summary>Makes the first transaction run again under its lock, and delays that commit until the next one is sent.</summary>
    private sealed class SlowAppend
    {
        private readonly TaskCompletionSource _nextCommitIsSent = new();
        private readonly TaskCompletionSource _isApplied = new();
        private int _commits;

        public TaskCompletionSource IsDelayed { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public async Task<CommitOutcome> CommitAsync(Commit commit, IStorage storage)
        {
            // The job for migrations makes commits of its own.
            if (!commit.Records.Contains("account:{default}:ann"))
            {
                return await storage.CommitAsync(commit);
            }

            var number = Interlocked.Increment(ref _commits);
            if (number == 1)
            {
                return new CommitOutcome.Conflict([.. commit.Records]);
            }

            if (number == 2)
            {
                IsDelayed.SetResult();
                await _nextCommitIsSent.Task;
                var outcome = await storage.CommitAsync(commit);
                _isApplied.SetResult();
                return outcome;
            }

            _nextCommitIsSent.TrySetResult();
            await _isApplied.Task;
            return await storage.CommitAsync(commit);
        }
    }
}
