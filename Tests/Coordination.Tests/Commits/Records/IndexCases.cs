using System.Reflection;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using Xunit.Sdk;

namespace AspireRedis.Coordination.Tests.Commits.Records;

/// <summary>Tests declared indexes.</summary>
public abstract class IndexCases : TestHosts
{
    private static readonly RecordIndex<Hold, string> s_byOwner = new("by-owner", hold => hold.Owner);
    private static readonly OrderedIndex<Hold, int> s_byRank = new("by-rank", hold => hold.Rank);
    private static readonly UniqueIndex<Hold, string> s_code = new("code", hold => hold.Code);
    private static readonly OrderedIndex<Account, long> s_byBalance = new("all", account => account.Balance);
    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);
    private static readonly string[] s_owners = ["ann", "Ann", "a b/{c}\n", ""];
    private static readonly string[] s_codes = ["x", "y", "z", "#1", "@2"];

    public enum Phase
    {
        Open,
        Closed,
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public async Task Indexes_match_a_reference_model_through_updates_deletions_and_expiry(int seed)
    {
        await StartAsync(redis => redis.Record<Hold>(Declare));

        await CompareWithModelAsync(seed);
    }

    [Theory]
    [InlineData(":by-owner/")]
    [InlineData(":=code/")]
    public async Task Model_comparison_detects_an_index_entry_that_was_not_removed(string key)
    {
        await StartAsync(redis => ForgetfulStorage.Install(redis.Record<Hold>(Declare).Services, key));

        await Assert.ThrowsAnyAsync<XunitException>(() => CompareWithModelAsync(seed: 1));
    }

    [Fact]
    public async Task Expired_record_leaves_its_indexes_and_frees_its_unique_value_at_once()
    {
        await StartAsync(redis => redis.Record<Hold>(Declare));
        await Store.WriteAsync(tx => tx.Set("A1", new Hold("ann", "x", 1), TimeSpan.FromMilliseconds(50)));
        await SoonAsync(async () => Assert.Null(await Store.GetAsync<Hold>("A1")));

        await Store.WriteAsync(tx => tx.Set("A1", new Hold("bob", null, 1)));
        await Store.WriteAsync(tx => tx.Set("A2", new Hold("bob", "x", 2)));

        Assert.Equal("", await ListAsync(Store.Query(s_byOwner, "ann")));
        Assert.Equal("A1 A2", await ListAsync(Store.Query(s_byOwner, "bob")));
        Assert.Equal("A2", (await Store.FindAsync(s_code, "x"))?.Key);
    }

    [Fact]
    public async Task One_of_many_concurrent_writers_gets_a_unique_value()
    {
        await StartAsync(redis => redis.Record<Hold>(Declare));

        var failures = await Task.WhenAll(Enumerable.Range(0, 20).Select(
            i => Record.ExceptionAsync(() => Store.WriteAsync(tx => tx.Set($"{i}", new Hold("ann", "x", 1)))).AsTask()));

        var winner = await ListAsync(Store.Query(s_byOwner, "ann"));
        Assert.Equal(Enumerable.Repeat(winner, 19), failures.OfType<DuplicateValueException>().Select(e => e.HolderId));
    }

    [Fact]
    public async Task Listing_inside_a_transaction_is_rejected()
    {
        await StartAsync(redis => redis.Record<Hold>(Declare));

        await Assert.ThrowsAsync<InvalidOperationException>(() => Store.TransactAsync(_ => Store.Query(s_byRank).ToPageAsync()));
    }

    [Fact]
    public async Task Query_that_does_not_match_the_index_declaration_is_rejected()
    {
        var byPhase = new RecordIndex<Hold, Phase>("by-phase", hold => hold.Phase);
        await StartAsync(redis => redis.Record<Hold>(record => Declare(record.Index(byPhase))));
        await Store.WriteAsync(tx => tx.Set("a", new Hold("ann", "x", 1, Phase.Closed)));

        Assert.Equal("a", await ListAsync(Store.Query(byPhase, Phase.Closed)));
        Assert.Throws<ArgumentException>(() => Store.Query(new RecordIndex<Hold, string>("by-phase", hold => $"{hold.Phase}"), "Closed"));
        Assert.Throws<ArgumentException>(() => Store.Query(new OrderedIndex<Hold>("by-owner")));
        Assert.Throws<ArgumentNullException>(() => Store.Query(s_byOwner, null!));
        Assert.Throws<ArgumentException>(() => Store.Query(new RecordIndex<Hold, int?>("by-rank", hold => hold.Rank), 1));
        Assert.Throws<ArgumentException>(() => Store.Query(new OrderedIndex<Hold, long>("by-rank", hold => hold.Rank)));
        Assert.Throws<ArgumentException>(() => Store.Query(new OrderedIndex<Hold>("by-typo")));
        await Assert.ThrowsAsync<ArgumentException>(() => Store.FindAsync(new UniqueIndex<Hold, string>("by-owner", h => h.Owner), "ann"));
    }

    [Fact]
    public async Task Unique_index_on_a_partitioned_record_must_be_scoped_to_the_partition_key()
    {
        var code = new UniquePerPartitionKeyIndex<Hold, string>("code", hold => hold.Code);
        await StartAsync(redis => redis.Partition("tenants", 2).Record<Hold>(record => record.Index(code)));
        foreach (var tenant in new[] { "a", "b", "c" })
        {
            await Store.WriteAsync(tx => tx.Set($"{tenant}/1", new Hold(null, "x", null)));
        }

        await Assert.ThrowsAsync<DuplicateValueException>(() => Store.WriteAsync(tx => tx.Set("b/2", new Hold(null, "x", null))));
        Assert.Equal("c/1", (await Store.FindAsync(code, "x", "c"))?.Key);
        await Assert.ThrowsAsync<InvalidOperationException>(async () =>
        {
            var other = await StoreAsync(redis => redis.Partition("tenants", 2).Record<Hold>(Declare));
            await other.GetAsync<Hold>("a/1");
        });
    }

    [Fact]
    public async Task New_index_rejects_queries_until_it_is_built_and_then_rejects_old_writers()
    {
        var old = await StoreAsync();
        await old.WriteAsync(tx => tx.Set("a", new Hold("ann", "x", 1), s_hour));
        var current = await StoreAsync(redis => redis.Record<Hold>(Declare));
        await current.WriteAsync(tx => tx.Set("a", new Hold("ann", "x", 2), keepTimeToLive: true));
        await current.WriteAsync(tx => tx.Set("b", new Hold("bob", null, 3)));
        await old.WriteAsync(tx => tx.Set("b", new Hold("ann", null, 3)));
        await old.WriteAsync(tx => tx.Set("c", new Hold("ann", "y", 4)));
        await Assert.ThrowsAsync<InvalidOperationException>(() => current.Query(s_byRank).ToPageAsync());
        await Assert.ThrowsAsync<InvalidOperationException>(() => current.FindAsync(s_code, "y"));

        await current.MigrateAsync<Hold>();

        await Assert.ThrowsAsync<InvalidDataException>(() => old.WriteAsync(tx => tx.Set("new", new Hold("ann", null, 5))));
        await Assert.ThrowsAsync<InvalidDataException>(() => old.WriteAsync(tx => tx.Set("a", new Hold("bob", null, 5))));
        Assert.Equal(["a", "b", "c"], (await current.Query(s_byOwner, "ann").ToPageAsync()).Items.Select(item => item.Key));
        Assert.Equal("c", (await current.FindAsync(s_code, "y"))?.Key);
        Assert.Single(await EntriesAsync("@expiring"));
    }

    [Fact]
    public async Task Duplicate_that_is_written_before_a_unique_index_is_built_blocks_the_migration()
    {
        var old = await StoreAsync();
        await old.WriteAsync(tx => tx.Set("bob", new Hold(null, "x", null)));
        var current = await StoreAsync(redis => redis.Record<Hold>(Declare));

        await current.WriteAsync(tx => tx.Set("ann", new Hold(null, "x", null)));

        await Assert.ThrowsAsync<DuplicateValueException>(() => current.WriteAsync(tx => tx.Set("cem", new Hold(null, "x", null))));
        Assert.Equal(["bob"], await current.MigrateAsync<Hold>());
    }

    [Fact]
    public async Task Entries_of_expiring_records_are_removed_after_the_last_index_was_removed()
    {
        await StartAsync(redis => redis.Record<Hold>(Declare));
        await Store.WriteAsync(tx => tx.Set("a", new Hold("ann", "x", 1), TimeSpan.FromMilliseconds(50)));
        await SoonAsync(async () => Assert.Null(await Store.GetAsync<Hold>("a")));
        var plain = await StoreAsync(redis => redis.Record<Hold>(
            record => record.RemoveIndex("by-owner").RemoveIndex("by-rank").RemoveIndex("code")));

        await IndexSweeper.SweepAsync((RedisStore)plain, Get<TimeProvider>().GetUtcNow() + s_hour, default);

        Assert.Empty(await AllEntriesAsync());
    }

    [Fact]
    public async Task Migration_removes_an_index_only_if_the_removal_is_declared()
    {
        await StartAsync(redis => redis.Record<Hold>(Declare));
        await Store.WriteAsync(tx => tx.Set("a", new Hold("ann", "x", 1), s_hour));
        await Store.MigrateAsync<Hold>();
        var rolledBack = await StoreAsync();
        var plain = await StoreAsync(redis => redis.Record<Hold>(
            record => record.RemoveIndex("by-owner").RemoveIndex("by-rank").RemoveIndex("code")));

        await Assert.ThrowsAsync<InvalidDataException>(() => rolledBack.MigrateAsync<Hold>());
        await Assert.ThrowsAsync<InvalidDataException>(() => rolledBack.WriteAsync(tx => tx.Set("b", new Hold("ann", "x", 1))));
        Assert.Equal("a", (await Store.FindAsync(s_code, "x"))?.Key);

        await plain.MigrateAsync<Hold>();

        await plain.WriteAsync(tx => tx.Set("b", new Hold("ann", "x", 1)));
        await Assert.ThrowsAsync<InvalidOperationException>(() => ListAsync(Store.Query(s_byRank)));
        Assert.Empty(await AllEntriesAsync());
    }

    [Fact]
    public async Task Unique_index_is_not_built_while_existing_records_share_a_value()
    {
        var old = await StoreAsync();
        await old.WriteAsync(tx => Array.ForEach(["a", "b"], id => tx.Set(id, new Hold("ann", "x", 1))));
        var current = await StoreAsync(redis => redis.Record<Hold>(Declare));

        Assert.Single(await current.MigrateAsync<Hold>());
        await Assert.ThrowsAsync<InvalidOperationException>(() => current.FindAsync(s_code, "x"));

        await current.WriteAsync(tx => tx.Delete<Hold>("a"));
        await current.MigrateAsync<Hold>();
        Assert.Equal("b", (await current.FindAsync(s_code, "x"))?.Key);
    }

    [Fact]
    public async Task Integer_that_an_index_cannot_order_exactly_is_rejected()
    {
        const long Largest = (1L << 53) - 1;
        await StartAsync(redis => redis.Record<Account>(record => record.Index(s_byBalance)));
        await Store.WriteAsync(tx => tx.Set("a", new Account(Largest)));
        await Store.WriteAsync(tx => tx.Set("b", new Account(Largest - 1)));

        await Assert.ThrowsAsync<InvalidOperationException>(() => Store.WriteAsync(tx => tx.Set("c", new Account(Largest + 2))));
        await Assert.ThrowsAsync<InvalidOperationException>(() => Store.WriteAsync(tx => tx.Set("c", new Account(long.MinValue))));

        Assert.Equal(["b", "a"], (await Store.Query(s_byBalance).ToPageAsync()).Items.Select(item => item.Key));
    }

    protected abstract Task SoonAsync(Func<Task> assertions);

    private static void Declare(RecordBuilder<Hold> record) => record.Index(s_byOwner).Index(s_byRank).Index(s_code);

    private static string Join(IEnumerable<KeyValuePair<string, Hold>> items) => string.Join(' ', items.Select(item => item.Key));

    private async Task CompareWithModelAsync(int seed)
    {
        var random = new Random(seed);
        var model = new SortedDictionary<string, Hold>(StringComparer.Ordinal);
        var expiring = new HashSet<string>();
        for (var step = 0; step < 150; step++)
        {
            var choice = random.Next(10);
            if (choice < 2 && expiring.Count > 0)
            {
                var id = expiring.Order().ElementAt(random.Next(expiring.Count));
                // As with an expiry, the key disappears without the store's knowledge.
                await Get<DeploymentRoot>().Store.RunSystemAsync(tx =>
                {
                    tx.Write($"hold:{{default}}:{id}", null, null);
                    return Task.FromResult(true);
                }, null, default);
                model.Remove(id);
                expiring.Remove(id);
            }
            else if (choice == 2)
            {
                await SweepAsync(step);
                var expected = model.Values.Sum(hold => new object?[] { hold.Owner, hold.Rank, hold.Code }.OfType<object>().Count());
                var notes = expiring.Count(id => model[id] != new Hold(null, null, null));
                Assert.Equal(expected + notes, (await AllEntriesAsync()).Count);
            }
            else
            {
                await ChangeAsync(random, model, expiring);
            }
            var owner = s_owners[random.Next(s_owners.Length)];
            var code = s_codes[random.Next(s_codes.Length)];
            Assert.Equal(Join(model.Where(item => item.Value.Owner == owner)), await ListAsync(Store.Query(s_byOwner, owner)));
            var ranked = model.Where(item => item.Value.Rank is not null).OrderBy(item => item.Value.Rank);
            Assert.Equal(Join(ranked), await ListAsync(Store.Query(s_byRank)));
            Assert.Equal(model.FirstOrDefault(item => item.Value.Code == code).Key, (await Store.FindAsync(s_code, code))?.Key);
        }
    }

    /// <summary>Makes up to three random changes in one transaction, and in the model unless two records would share a code.</summary>
    private async Task ChangeAsync(Random random, SortedDictionary<string, Hold> model, HashSet<string> expiring)
    {
        TimeSpan?[] times = [null, null, s_hour, s_hour, Timeout.InfiniteTimeSpan];
        var changes = Enumerable.Range(0, random.Next(1, 4)).Select(_ =>
        {
            int? rank = random.Next(4) == 0 ? null : random.Next(-1, 3);
            var hold = new Hold(s_owners.ElementAtOrDefault(random.Next(5)), s_codes.ElementAtOrDefault(random.Next(8)), rank);
            return (Id: $"id{random.Next(6)}", Hold: random.Next(5) == 0 ? null : hold, Time: times[random.Next(times.Length)]);
        }).ToList();
        var next = new Dictionary<string, Hold>(model);
        var nextExpiring = expiring.ToHashSet();
        foreach (var (id, hold, time) in changes)
        {
            next.Remove(id);
            if (hold is null || time == Timeout.InfiniteTimeSpan)
            {
                nextExpiring.Remove(id);
            }
            if (hold is not null)
            {
                next[id] = hold;
                nextExpiring.UnionWith(time == s_hour ? [id] : []);
            }
        }
        var holders = next.Where(item => item.Value.Code is not null).ToLookup(item => item.Value.Code, item => item.Key);

        var transaction = Store.TransactAsync(async tx =>
        {
            foreach (var (id, hold, time) in changes)
            {
                if (hold is null)
                {
                    tx.Delete<Hold>(id);
                    continue;
                }
                tx.Set(id, hold, time, keepTimeToLive: time is null);
            }
            return (await tx.FindAsync(s_code, "x"))?.Key;
        });

        if (holders.Any(ids => ids.Count() > 1))
        {
            await Assert.ThrowsAsync<DuplicateValueException>(() => transaction);
            return;
        }
        Assert.Equal(holders["x"].SingleOrDefault(), await transaction);
        model.Clear();
        next.ToList().ForEach(item => model.Add(item.Key, item.Value));
        expiring.Clear();
        expiring.UnionWith(nextExpiring);
    }

    // Each sweep is later than the one before, and later than every time to live.
    private async Task SweepAsync(int step)
    {
        using var limit = new CancellationTokenSource(Harness.Eventually.DefaultBound);
        await IndexSweeper.SweepAsync(Get<DeploymentRoot>().Store, Get<TimeProvider>().GetUtcNow() + (s_hour * (step + 2)), limit.Token);
    }

    private static async Task<string> ListAsync(RecordQuery<Hold> query)
    {
        List<KeyValuePair<string, Hold>> items = [];
        string? cursor = null;
        do
        {
            var page = await query.ToPageAsync(count: 2, cursor);
            Assert.True(page.Next is null || page.Items.Count == 2, "Only the last page may be short.");
            items.AddRange(page.Items);
            cursor = page.Next;
        }
        while (cursor is not null);
        return Join(items);
    }

    private async Task<IEnumerable<string>> EntriesAsync(string list)
    {
        var key = $"index:hold:{{default}}:{list}";
        if (list[0] == '=')
        {
            return (await Get<DeploymentRoot>().Backend.Storage.ReadAsync(key, default)).Value is null ? [] : [key];
        }
        return (await Get<DeploymentRoot>().Backend.Storage.ListAsync(key, null, 1000, descending: false, default)).Select(entry => $"{key} {entry.Id}");
    }

    private async Task<List<string>> AllEntriesAsync()
    {
        string[] lists =
        [
            "by-rank", "@expiring",
            .. s_owners.Select(owner => $"by-owner/{Uri.EscapeDataString(owner)}"),
            .. s_codes.Select(code => $"=code/{Uri.EscapeDataString(code)}"),
        ];
        return [.. (await Task.WhenAll(lists.Select(EntriesAsync))).SelectMany(entries => entries)];
    }

    [RedisName("hold")]
    public sealed record Hold(string? Owner, string? Code, int? Rank, Phase Phase = Phase.Open);

    /// <summary>A planted fault: a storage that loses the removals from some keys, unless the sweep makes them.</summary>
    public class ForgetfulStorage : DispatchProxy
    {
        private IStorage _storage = null!;
        private string _key = "";

        internal static void Install(IServiceCollection services, string key) => services.Decorate<IStorage>(inner =>
        {
            var proxy = Create<IStorage, ForgetfulStorage>();
            var forgetful = (ForgetfulStorage)proxy;
            forgetful._storage = inner;
            forgetful._key = key;
            return proxy;
        });

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args)
        {
            if (args is [Commit { Records.Count: > 0 } commit])
            {
                commit.Changes.RemoveAll(change => change is Change.Index { Score: null } && IsLost(change.Key));
                commit.Writes.Values.Where(write => write.Stored.Value is null && IsLost(write.Key)).ToList()
                    .ForEach(write => commit.Writes.Remove(write.Address));
            }
            return targetMethod!.Invoke(_storage, args);
        }

        private bool IsLost(string key) => key.Contains(_key, StringComparison.Ordinal);
    }
}
