using System.Text.Json.Serialization;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using static AspireRedis.Coordination.Tests.Commits.Records.HistoryCases;

namespace AspireRedis.Coordination.Tests.Commits.Records;

/// <summary>Tests how releases with different folds read and replay one history.</summary>
public abstract class ReplayCases : TestHosts
{
    /// <summary>A number of events that no transaction replays itself, and that exceeds a reader's current and next page.</summary>
    protected const int LongHistory = (2 * RecordHistory.EventsPerRead) + 50;

    private static readonly OrderedIndex<CountingAccount> s_all = new("all");

    private readonly LogLines _log = new();

    /// <summary>Gets or sets the action that each fold of the second version calls with the event's amount.</summary>
    protected Action<long> OnFold { get; set; } = _ => { };

    private IEnumerable<string> Warnings => _log.Lines.Where(line => line.Level >= LogLevel.Warning).Select(line => line.Text);

    [Fact]
    public async Task History_has_the_headers_with_which_each_event_was_appended()
    {
        await StartAsync(DeclareFirstVersion);
        var signing = await StoreAsync(redis => DeclareFirstVersion(redis.AddHeaderSource<UserHeader>()));
        await AppendAsync(Store, count: 1);
        await AppendAsync(signing, count: 1);

        var history = await Store.ReadHistoryAsync<Account>("ann").ToListAsync();

        Assert.Empty(history[0].Headers);
        Assert.Equal([new("user", "bob")], history[1].Headers);
    }

    [Fact]
    public async Task Reader_notices_that_a_history_was_deleted_and_begun_again()
    {
        await StartAsync(DeclareFirstVersion);
        await AppendAsync(Store, LongHistory);
        await using var reader = Store.ReadHistoryAsync<Account>("ann").GetAsyncEnumerator();
        Assert.True(await reader.MoveNextAsync());

        await ReplaceHistoryAsync(LongHistory, amount: 100);

        await Assert.ThrowsAsync<InvalidDataException>(async () =>
        {
            while (await reader.MoveNextAsync())
            {
                Assert.Equal(new Credited("ann"), reader.Current.Event);
            }
        });
    }

    [Theory]
    [InlineData(3)]
    [InlineData(LongHistory)]
    public async Task New_property_without_a_new_version_is_replayed_with_one_warning(int count)
    {
        await StartAsync(DeclareFirstVersion);
        await AppendAsync(Store, count);
        var current = await StoreAsync(redis => DeclareCounting(redis, version: 1));

        Assert.Equal(new CountingAccount(count, count), await current.GetAsync<CountingAccount>("ann"));
        await current.TransactAsync(tx => tx.AppendAsync<CountingAccount>("ann", new Credited("ann")));

        Assert.Equal(new CountingAccount(count + 1, count + 1), await current.GetAsync<CountingAccount>("ann"));
        Assert.Equal(new Account(count + 1), await Store.GetAsync<Account>("ann"));
        Assert.Contains("increase the record's Version", Assert.Single(Warnings), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(1, 1)]
    [InlineData(2, 0)]
    public async Task New_property_counts_the_appends_of_old_code_during_a_rolling_update(int version, int warnings)
    {
        await StartAsync(DeclareFirstVersion);
        var current = await StoreAsync(redis => DeclareCounting(redis, version));

        await current.TransactAsync(tx => tx.AppendAsync<CountingAccount>("ann", new Credited("ann")));
        await AppendAsync(Store, count: 1);
        await current.TransactAsync(tx => tx.AppendAsync<CountingAccount>("ann", new Credited("ann")));

        Assert.Equal(new CountingAccount(3, Count: 3), await current.GetAsync<CountingAccount>("ann"));
        Assert.Equal(warnings, Warnings.Count());
    }

    [Fact]
    public async Task Migration_of_a_service_without_the_folds_adds_no_default_to_a_state()
    {
        await StartAsync(DeclareFirstVersion);
        await AppendAsync(Store, count: 2);
        var indexer = await StoreAsync(redis => redis.Record<CountingAccount>(record => record.Name("account").Index(s_all)));

        Assert.Empty(await indexer.MigrateAsync<CountingAccount>());

        var current = await StoreAsync(redis => DeclareCounting(redis, version: 1));
        Assert.Equal(new CountingAccount(2, Count: 2), await current.GetAsync<CountingAccount>("ann"));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(LongHistory)]
    public async Task Old_code_reads_but_does_not_change_a_record_with_an_unknown_event(int count)
    {
        await StartAsync(DeclareFirstVersion);
        await AppendAsync(Store, count);
        var current = await StoreAsync(redis => DeclareSecondVersion(redis)
            .Record<Account>(record => record.Fold<Audited>((_, _) => new Account(-1))));
        await current.TransactAsync(tx => tx.AppendAsync<Account>("ann", new Audited("closed")));

        var history = await Store.ReadHistoryAsync<Account>("ann").ToListAsync();
        var refusal = await Assert.ThrowsAsync<InvalidDataException>(() => AppendAsync(Store, count: 1));

        Assert.Equal(new UnknownEvent("audited"), history[^1].Event);
        Assert.Contains("no fold for 'audited'", refusal.Message, StringComparison.Ordinal);
        Assert.Equal(-1, await BalanceAsync());
        Assert.Equal(new Account(-1), await Store.TransactAsync(tx => tx.GetAsync<Account>("ann")));
        await Assert.ThrowsAsync<InvalidDataException>(() => Store.GetAtVersionAsync<Account>("ann", count + 1));
        await Assert.ThrowsAsync<InvalidDataException>(
            () => Store.TransactAsync(tx => Store.MigrationOf<Account>().MigrateAsync((Transaction)tx, "ann")));
    }

    [Fact]
    public async Task Old_code_refuses_a_state_with_an_unknown_event_and_another_property()
    {
        await StartAsync(DeclareFirstVersion);
        await AppendAsync(Store, count: 1);
        var current = await StoreAsync(redis => DeclareCounting(redis, version: 2)
            .Record<CountingAccount>(record => record.Fold<Audited>((account, _) => account)));

        await current.TransactAsync(tx => tx.AppendAsync<CountingAccount>("ann", new Audited("checked")));

        await Assert.ThrowsAsync<InvalidDataException>(() => BalanceAsync());
    }

    [Fact]
    public async Task New_code_that_has_dropped_a_fold_refuses_the_earlier_state()
    {
        await StartAsync(redis => DeclareFirstVersion(redis.Record<Account>(record => record.Fold<Audited>((account, _) => account))));
        await AppendAsync(Store, count: 1);
        await Store.TransactAsync(tx => tx.AppendAsync<Account>("ann", new Audited("checked")));

        var current = await StoreAsync(redis => DeclareSecondVersion(redis));

        await Assert.ThrowsAsync<InvalidDataException>(() => current.GetAsync<Account>("ann"));
    }

    [Fact]
    public async Task Long_history_is_replayed_outside_the_transaction_even_if_it_catches_errors()
    {
        var current = await StartBothVersionsAsync();
        var foldsInside = 0;
        OnFold = _ => foldsInside += KeyTransaction.IsInsideFunction ? 1 : 0;

        var account = await current.TransactAsync(async tx =>
        {
            try
            {
                return await tx.GetAsync<Account>("ann");
            }
            catch (InvalidOperationException)
            {
                return null;
            }
        });

        Assert.Equal(new Account(2 * LongHistory), account);
        Assert.Equal(0, foldsInside);
    }

    [Fact]
    public async Task Short_history_with_a_large_state_is_replayed_outside_the_transaction()
    {
        const int Count = 20;
        var foldsInside = 0;
        await StartAsync(redis => Declare(redis, version: 1));
        var note = new Audited(new string('x', 20_000));
        await Store.TransactAsync(tx => Task.WhenAll(Enumerable.Range(0, Count).Select(_ => tx.AppendAsync<Diary>("ann", note))));
        var current = await StoreAsync(redis => Declare(redis, version: 2));

        Assert.Empty(await current.MigrateAsync<Diary>());

        Assert.Equal(0, foldsInside);
        Assert.Equal(Count + 1, await current.TransactAsync(tx => tx.AppendAsync<Diary>("ann", note)));

        void Declare(RedisCoordinationBuilder redis, int version) => redis.Record<Diary>(record => record
            .Version(version)
            .StartsWith<Audited>(audited => new(audited.Note))
            .Fold<Audited>((diary, audited) =>
            {
                foldsInside += version == 2 && KeyTransaction.IsInsideFunction ? 1 : 0;
                return new(diary.Text + audited.Note);
            }));
    }

    [Fact]
    public async Task Appends_and_replay_create_each_line_of_an_immutable_state_only_a_few_times()
    {
        await StartAsync(redis => Declare(redis, version: 1));
        var current = await StoreAsync(redis => Declare(redis, version: 2));
        var amounts = Enumerable.Range(0, LongHistory).Select(amount => (long)amount).ToList();

        await Store.TransactAsync(tx => Task.WhenAll(amounts.Select(amount => tx.AppendAsync<Journal>("j", new Credited("j", amount)))));
        var appended = await Store.GetAsync<Journal>("j");
        var replayed = await current.GetAsync<Journal>("j");

        Assert.Equal(amounts, appended!.Lines.Select(line => line.Amount));
        Assert.Equal(appended.Lines, replayed!.Lines);

        // With JSON between the events, each line would be created hundreds of times.
        Assert.InRange(Line.Created, LongHistory, 100 * LongHistory);

        static void Declare(RedisCoordinationBuilder redis, int version) => redis.Record<Journal>(record => record
            .Version(version)
            .StartsWith<Credited>(credited => new Journal([new Line(credited.Amount)]))
            .Fold<Credited>((journal, credited) => new Journal([.. journal.Lines, new Line(credited.Amount)])));
    }

    [Fact]
    public async Task Transaction_reads_the_state_after_each_of_its_appends()
    {
        await StartAsync(DeclareFirstVersion);

        var balances = await Store.TransactAsync(async tx =>
        {
            await Task.WhenAll(Enumerable.Range(0, 3).Select(_ => tx.AppendAsync<Account>("ann", new Credited("ann"))));
            var early = await tx.GetAsync<Account>("ann");
            await Task.WhenAll(Enumerable.Range(0, 2).Select(_ => tx.AppendAsync<Account>("ann", new Credited("ann"))));
            return (early!.Balance, await tx.GetVersionAsync<Account>("ann"));
        });

        Assert.Equal((3, 5), balances);
        Assert.Equal(5, await BalanceAsync());
    }

    [Fact]
    public async Task Replay_of_a_state_with_an_unstored_member_gives_what_the_appends_gave()
    {
        await StartAsync(redis => redis.Record<Forgetful>(record => record
            .StartsWith<Credited>(_ => new Forgetful(Sum: 0) { Last = 1 })
            .Fold<Credited>((state, _) => new Forgetful(state.Sum + state.Last) { Last = 1 })));
        var events = Enumerable.Repeat(new Credited("f"), 3);
        await Store.TransactAsync(tx => Task.WhenAll(events.Select(credited => tx.AppendAsync<Forgetful>("f", credited))));

        Assert.Equal(new Forgetful(Sum: 0), await Store.GetAsync<Forgetful>("f"));
        Assert.Equal(new Forgetful(Sum: 0), await Store.GetAtVersionAsync<Forgetful>("f", 3));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(LongHistory)]
    public async Task Append_includes_the_events_that_arrive_during_its_replay(int arrivals)
    {
        var current = await StartBothVersionsAsync();
        using var pause = PauseAtFirstFold();
        var appending = AppendAsync(current, count: 1);
        await pause.Reached;

        await AppendAsync(Store, arrivals);
        pause.Resume();
        await appending;

        Assert.Equal(new Account(2 * (LongHistory + arrivals + 1)), await current.GetAsync<Account>("ann"));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(LongHistory)]
    public async Task Replay_is_discarded_if_its_history_is_replaced_meanwhile(int newCount)
    {
        var current = await StartBothVersionsAsync();
        await Store.TransactAsync(tx => tx.AppendAsync<Account>("ann", new Credited("ann", Amount: 0)));

        // The replay has read all events when it applies the last one.
        using var pause = new FoldPause(amount: 0);
        OnFold = pause.OnFold;
        var reading = current.GetAsync<Account>("ann");
        await pause.Reached;
        await ReplaceHistoryAsync(newCount + 1, amount: 100);
        pause.Resume();

        Assert.Equal(new Account(200 * (newCount + 1)), await reading);
    }

    [Fact]
    public async Task Caller_can_cancel_its_wait_for_a_replay()
    {
        var current = await StartBothVersionsAsync();
        using var pause = PauseAtFirstFold();
        using var cancellation = new CancellationTokenSource();
        var reading = current.GetAsync<Account>("ann", cancellation.Token);
        await pause.Reached;

        await cancellation.CancelAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => reading);
    }

    [Fact]
    public async Task Long_history_whose_fold_fails_blocks_the_migration_until_it_is_fixed()
    {
        var current = await StartBothVersionsAsync();
        OnFold = _ => throw new FormatException();
        Assert.Equal(["ann"], await current.MigrateAsync<Account>());

        OnFold = _ => { };

        Assert.Empty(await current.MigrateAsync<Account>());
        Assert.Equal(new Account(2 * LongHistory), await current.GetAsync<Account>("ann"));
    }

    protected static async Task AppendAsync(IRedisStore store, int count, long amount = 1)
    {
        foreach (var events in Enumerable.Repeat(new Credited("ann", amount), count).Chunk(1000))
        {
            await store.TransactAsync(tx => Task.WhenAll(events.Select(credited => tx.AppendAsync<Account>("ann", credited))));
        }
    }

    /// <summary>Stores a long history with version 1. Returns the store of version 2, which counts each amount twice.</summary>
    protected async Task<IRedisStore> StartBothVersionsAsync(int count = LongHistory)
    {
        await StartAsync(DeclareFirstVersion);
        await AppendAsync(Store, count);
        return await StoreAsync(redis => DeclareSecondVersion(redis));
    }

    private protected FoldPause PauseAtFirstFold()
    {
        var pause = new FoldPause(amount: 1);
        OnFold = pause.OnFold;
        return pause;
    }

    private void DeclareFirstVersion(RedisCoordinationBuilder redis)
    {
        redis.Services.AddLogging(logging => logging.AddProvider(_log));
        redis.Record<Account>(record => record
            .Name("account")
            .StartsWith<Credited>(credited => new Account(credited.Amount))
            .Fold<Credited>((account, credited) => new Account(account.Balance + credited.Amount)));
    }

    private RedisCoordinationBuilder DeclareSecondVersion(RedisCoordinationBuilder redis)
    {
        return redis.Record<Account>(record => record
            .Name("account")
            .Version(2)
            .StartsWith<Credited>(credited => Fold(new Account(0), credited))
            .Fold<Credited>(Fold));

        Account Fold(Account account, Credited credited)
        {
            OnFold(credited.Amount);
            return new Account(account.Balance + (2 * credited.Amount));
        }
    }

    private RedisCoordinationBuilder DeclareCounting(RedisCoordinationBuilder redis, int version)
    {
        redis.Services.AddLogging(logging => logging.AddProvider(_log));
        return redis.Record<CountingAccount>(record => record
            .Name("account")
            .Version(version)
            .StartsWith<Credited>(credited => new(credited.Amount, Count: 1))
            .Fold<Credited>((account, credited) => new(account.Balance + credited.Amount, account.Count + 1)));
    }

    private async Task ReplaceHistoryAsync(int count, long amount)
    {
        await Store.WriteAsync(tx => tx.Delete<Account>("ann"));
        await AppendAsync(Store, count, amount);
    }

    [RedisName("diary")]
    public sealed record Diary(string Text);

    [RedisName("journal")]
    public sealed record Journal(IReadOnlyList<Line> Lines);

    public sealed record Line
    {
        private static int s_created;

        public Line(long amount)
        {
            Amount = amount;
            Interlocked.Increment(ref s_created);
        }

        /// <summary>Gets the number of lines that all tests have created, also from JSON.</summary>
        public static int Created => Volatile.Read(ref s_created);

        public long Amount { get; }
    }

    [RedisName("forgetful")]
    public sealed record Forgetful(int Sum)
    {
        [JsonIgnore]
        public int Last { get; init; }
    }

    /// <summary>Blocks the folds of events with one amount, until the test resumes them.</summary>
    private protected sealed class FoldPause(long amount) : IDisposable
    {
        private readonly TaskCompletionSource _reached = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private readonly TaskCompletionSource _resumed = new();

        public Task Reached => _reached.Task.WaitAsync(Eventually.DefaultBound);

        public void OnFold(long folded)
        {
            if (folded == amount)
            {
                _reached.TrySetResult();
                _resumed.Task.Wait(Eventually.DefaultBound);
            }
        }

        public void Resume() => _resumed.TrySetResult();

        public void Dispose() => Resume();
    }

    private sealed class UserHeader : IHeaderSource
    {
        public void AddHeaders(IDictionary<string, string> headers) => headers["user"] = "bob";
    }
}
