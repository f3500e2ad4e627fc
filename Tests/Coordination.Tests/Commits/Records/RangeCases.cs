using System.Text.Json.Serialization;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Commits.Records;

/// <summary>Tests the ranges and counts of indexes.</summary>
public abstract class RangeCases : TestHosts
{
    private static readonly DateTimeOffset s_start = new(2027, 1, 1, 0, 0, 0, TimeSpan.Zero);
    private static readonly RecordIndex<Sale, string, int> s_byShop = new("by-shop", sale => sale.Shop, orderBy: sale => sale.Day);
    private static readonly OrderedIndex<Sale, int> s_byDay = new("by-day", sale => sale.Day);
    private static readonly OrderedIndex<Sale, DateTimeOffset> s_byTime = new("by-time", sale => s_start.AddDays(sale.Day));
    private static readonly OrderedIndex<Sale, DateOnly> s_byDate = new("by-date", sale => new DateOnly(2027, 1, 1).AddDays(sale.Day));
    private static readonly OrderedIndex<Sale> s_all = new("all");

    [Fact]
    public async Task Pages_and_counts_of_each_range_equal_a_model()
    {
        await StartAsync(Declare);
        var random = new Random(1);
        var sales = Enumerable.Range(0, 80).ToDictionary(number => $"s{number}", _ => new Sale($"shop{random.Next(2)}", random.Next(-4, 8)));
        await Task.WhenAll(sales.Select(sale => Store.WriteAsync(tx => tx.Set(sale.Key, sale.Value))));
        (int? From, int? Before)[] ranges = [(null, null), (0, null), (null, 0), (-2, 3), (3, 4), (3, 3), (5, 1), (100, null)];

        foreach (var (from, before) in ranges)
        {
            var expected = sales
                .Where(sale => sale.Value.Shop == "shop1" && !(sale.Value.Day < from) && !(sale.Value.Day >= before))
                .OrderBy(sale => sale.Value.Day)
                .ThenBy(sale => sale.Key, StringComparer.Ordinal)
                .Select(sale => sale.Key)
                .ToList();
            var query = Store.Query(s_byShop, "shop1");
            query = from is null ? query : query.From(from.Value);
            query = before is null ? query : query.Before(before.Value);
            var byPartition = await Task.WhenAll(Enumerable.Range(0, 4).Select(number => query.InPartition(number).CountAsync()));

            Assert.Equal(expected, await ListAllAsync(query));
            Assert.Equal(Enumerable.Reverse(expected), await ListAllAsync(query.Descending()));
            Assert.Equal(expected.Count, await query.CountAsync());
            Assert.Equal(expected.Count, byPartition.Sum());
        }
    }

    [Theory]
    [InlineData(false, "c d")]
    [InlineData(true, "b a")]
    public async Task Next_page_follows_an_entry_that_was_deleted_or_has_moved(bool descending, string expected)
    {
        await StartAsync(redis => redis.Record<Sale>(record => record.Index(s_byDay)));
        await Store.WriteAsync(tx => Array.ForEach(["a", "b", "c", "d"], id => tx.Set(id, new Sale("shop", 1))));
        var ascending = Store.Query(s_byDay).From(1).Before(2);
        var query = descending ? ascending.Descending() : ascending;
        var first = await query.ToPageAsync(count: 2);
        var last = first.Items[^1].Key;

        await Store.WriteAsync(tx => tx.Set(last, new Sale("shop", 2)));
        Assert.Equal(expected, await NextAsync());
        await Store.WriteAsync(tx => tx.Delete<Sale>(last));
        Assert.Equal(expected, await NextAsync());

        async Task<string> NextAsync()
        {
            var page = await query.ToPageAsync(cursor: first.Next);
            return string.Join(' ', page.Items.Select(item => item.Key));
        }
    }

    [Fact]
    public async Task Bound_selects_the_same_records_in_each_form_of_its_kind()
    {
        await StartAsync(Declare);
        await Task.WhenAll(Enumerable.Range(0, 5).Select(day => Store.WriteAsync(tx => tx.Set($"s{day}", new Sale("shop", day)))));
        var time = s_start.AddDays(3);

        Assert.Equal(3, await Store.Query(s_byTime).Before(time).CountAsync());
        Assert.Equal(3, await Store.Query(s_byTime).Before(time.ToOffset(TimeSpan.FromHours(-7))).CountAsync());
        Assert.Equal(3, await Store.Query(s_byTime).Before(time.UtcDateTime).CountAsync());
        Assert.Equal(3, await Store.Query(s_byTime).Before(time.LocalDateTime).CountAsync());
        Assert.Equal(4, await Store.Query(s_byTime).Before(time.AddMilliseconds(1)).CountAsync());
        Assert.Equal(5, await Store.Query(s_byTime).From(DateTimeOffset.MinValue).Before(DateTimeOffset.MaxValue).CountAsync());
        Assert.Equal(2, await Store.Query(s_byDate).From(new DateOnly(2027, 1, 4)).CountAsync());
        Assert.Equal(2, await Store.Query(s_byShop, "shop").From(3).Before(int.MaxValue).CountAsync());
        Assert.Equal(0, await Store.Query(s_byShop, "closed").CountAsync());
    }

    [Fact]
    public async Task Expired_records_do_not_count_before_they_are_swept()
    {
        await StartAsync(redis => redis.Record<Sale>(record => record.Index(s_byShop)));
        await Store.WriteAsync(tx =>
        {
            tx.Set("kept", new Sale("shop", 1), TimeSpan.FromHours(1));
            tx.Set("gone", new Sale("other", 1), TimeSpan.FromMilliseconds(50));
            foreach (var number in Enumerable.Range(0, 1100))
            {
                tx.Set($"s{number}", new Sale("shop", number % 2), TimeSpan.FromMilliseconds(50));
            }
        });
        await SoonAsync(async () => Assert.Null(await Store.GetAsync<Sale>("s1099")));

        await Store.WriteAsync(tx => tx.Set("s0", new Sale("shop", 0)));
        await Store.WriteAsync(tx => tx.Set("s1", new Sale("other", 1)));

        Assert.Equal(2, await Store.Query(s_byShop, "shop").CountAsync());
        Assert.Equal(1, await Store.Query(s_byShop, "shop").From(1).CountAsync());
        Assert.Equal(1, await Store.Query(s_byShop, "other").CountAsync());
    }

    [Fact]
    public async Task Range_leaves_out_a_record_whose_entry_is_outdated()
    {
        await StartAsync(redis => redis.Record<Sale>(record => record.Index(s_byDay)));
        await Store.WriteAsync(tx => tx.Set("new", new Sale("shop", 9)));

        // A list sees this if the record changes between the reads of its entry and of its value.
        await Store.WriteAsync(tx => ((Transaction)tx).Index("index:sale:{default}:by-day", "new", score: 1));

        Assert.Empty((await Store.Query(s_byDay).Before(5).ToPageAsync()).Items);
    }

    [Fact]
    public async Task Rows_of_a_projection_have_ranges_and_counts()
    {
        await StartAsync(redis => redis
            .Record<Account>(record => record.StartsWith<Credited>(credited => new(credited.Amount)))
            .Partition("sales", 4).Record<Sale>(record => record
                .Index(s_byTime)
                .Projects<Account>(new Sale("", 0), account => account.On<Credited>((_, e) => new Sale("shop", (int)e.Event.Amount)))));
        await Eventually.HoldsAsync(async () => Assert.Equal(0, await Store.Query(s_byTime).CountAsync()), "the rows are built");
        foreach (var day in Enumerable.Range(0, 6))
        {
            await Store.TransactAsync(tx => tx.AppendAsync<Account>($"a{day}", new Credited("ann", day)));
            await Store.CatchUpAsync<Account>($"a{day}");
        }

        var page = await Store.Query(s_byTime).From(s_start.AddDays(2)).Before(s_start.AddDays(5)).Descending().ToPageAsync();

        Assert.Equal(["a4", "a3", "a2"], page.Items.Select(item => item.Key));
        Assert.Equal(3, await Store.Query(s_byTime).From(s_start.AddDays(2)).Before(s_start.AddDays(5)).CountAsync());
    }

    [Fact]
    public async Task Count_is_refused_where_it_could_be_wrong()
    {
        var pets = new OrderedIndex<Pet>("all");
        await StartAsync(redis => redis.Record<Pet>(record => record.Index(pets)));
        await Store.WriteAsync(tx => tx.Set("s", new Sale("shop", 1)));
        var indexer = await StoreAsync(redis => redis.Record<Sale>(record => record.Index(s_all)));

        await Assert.ThrowsAsync<ArgumentException>(() => Store.Query(new OrderedIndex<Dog>("all")).CountAsync());
        await Assert.ThrowsAsync<InvalidOperationException>(() => Store.TransactAsync(_ => Store.Query(pets).CountAsync()));
        await Assert.ThrowsAsync<InvalidOperationException>(() => indexer.Query(s_all).CountAsync());
    }

    [Fact]
    public async Task Record_moves_only_if_its_sort_key_changes_also_in_the_object_that_was_read()
    {
        var byRank = new OrderedIndex<Player, int>("by-rank", player => player.Rank);
        await StartAsync(redis => redis.Record<Player>(record => record.Index(byRank)));
        await Store.WriteAsync(tx => Array.ForEach([1, 2, 3], rank => tx.Set($"p{rank}", new Player { Rank = rank })));

        await Store.TransactAsync(async tx =>
        {
            var moved = await tx.GetAsync<Player>("p1");
            var unmoved = await tx.GetAsync<Player>("p2");
            moved!.Rank = 4;
            unmoved!.Games++;
            tx.Set("p1", moved);
            tx.Set("p2", unmoved);

            // The second read returns this transaction's own write, whose score is not stored yet.
            tx.Set("p1", (await tx.GetAsync<Player>("p1"))!);
        });

        var page = await Store.Query(byRank).ToPageAsync();
        Assert.Equal(["p2", "p3", "p1"], page.Items.Select(item => item.Key));
    }

    [Fact]
    public async Task Page_count_and_enumeration_honour_their_token()
    {
        await StartAsync(Declare);
        var cancelled = new CancellationToken(canceled: true);

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => Store.Query(s_all).ToPageAsync(10, null, cancelled));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => Store.Query(s_all).CountAsync(cancelled));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await Store.Query(s_all).ToListAsync(cancelled));
    }

    /// <summary>Runs assertions once a short time to live has ended.</summary>
    protected abstract Task SoonAsync(Func<Task> assertions);

    private static void Declare(RedisCoordinationBuilder redis) => redis.Partition("sales", 4).Record<Sale>(record => record
        .Index(s_byShop)
        .Index(s_byTime)
        .Index(s_byDate)
        .Index(s_all));

    private static async Task<List<string>> ListAllAsync(RecordQuery<Sale> query)
    {
        List<string> ids = [];
        string? cursor = null;
        do
        {
            var page = await query.ToPageAsync(count: 3, cursor);
            Assert.True(page.Next is null || page.Items.Count == 3, "Only the last page may be short.");
            ids.AddRange(page.Items.Select(item => item.Key));
            cursor = page.Next;
        }
        while (cursor is not null);
        return ids;
    }

    [RedisName("sale")]
    public sealed record Sale(string Shop, int Day);

    [RedisName("player")]
    public sealed class Player
    {
        public int Rank { get; set; }

        public int Games { get; set; }
    }

    [RedisName("pet")]
    [JsonDerivedType(typeof(Dog), "dog")]
    public record Pet;

    public sealed record Dog : Pet;
}
