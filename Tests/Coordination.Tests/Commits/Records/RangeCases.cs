using System.Text.Json.Serialization;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Commits.Records;

/// <summary>Tests the ranges and counts of indexes.</summary>
public abstract class RangeCases : TestHosts
{
    private static readonly DateTimeOffset s_start = new(2027, 1, 1, 0, 0, 0, TimeSpan.Zero);

    [Fact]
    public async Task Pages_and_counts_of_each_range_equal_a_model()
    {
        await StartAsync(Declare);
        var random = new Random(1);
        var sales = Enumerable.Range(0, 80).ToDictionary(number => $"s{number}", _ => new Sale($"shop{random.Next(2)}", random.Next(-4, 8)));
        await Task.WhenAll(sales.Select(sale => Store.WriteAsync(tx => tx.Set(sale.Key, sale.Value))));
        (double? From, double? Before)[] ranges = [(null, null), (0, null), (null, 0), (-2, 3), (2.5, 3.5), (3, 3), (5, 1), (100, null)];

        foreach (var (from, before) in ranges)
        {
            var expected = sales
                .Where(sale => sale.Value.Shop == "shop1" && !(sale.Value.Day < from) && !(sale.Value.Day >= before))
                .OrderBy(sale => sale.Value.Day)
                .ThenBy(sale => sale.Key, StringComparer.Ordinal)
                .Select(sale => sale.Key)
                .ToList();
            var byPartition = await Task.WhenAll(Enumerable.Range(0, 4).Select(n => Store.CountAsync<Sale>("by-shop", "shop1", from, before, n)));

            Assert.Equal(expected, await ListAllAsync(from, before, descending: false));
            Assert.Equal(Enumerable.Reverse(expected), await ListAllAsync(from, before, descending: true));
            Assert.Equal(expected.Count, await Store.CountAsync<Sale>("by-shop", "shop1", from, before));
            Assert.Equal(expected.Count, byPartition.Sum());
        }
    }

    [Theory]
    [InlineData(false, "c d")]
    [InlineData(true, "b a")]
    public async Task Next_page_follows_an_entry_that_was_deleted_or_has_moved(bool descending, string expected)
    {
        await StartAsync(redis => redis.Record<Sale>(record => record.OrderedIndex("by-day", sale => sale.Day)));
        await Store.WriteAsync(tx => Array.ForEach(["a", "b", "c", "d"], id => tx.Set(id, new Sale("shop", 1))));
        var first = await Store.ListAsync<Sale>("by-day", count: 2, descending: descending, from: 1, before: 2);
        var last = first.Items[^1].Key;

        await Store.WriteAsync(tx => tx.Set(last, new Sale("shop", 2)));
        Assert.Equal(expected, await NextAsync());
        await Store.WriteAsync(tx => tx.Delete<Sale>(last));
        Assert.Equal(expected, await NextAsync());

        async Task<string> NextAsync()
        {
            var page = await Store.ListAsync<Sale>("by-day", cursor: first.Next, descending: descending, from: 1, before: 2);
            return string.Join(' ', page.Items.Select(item => item.Key));
        }
    }

    [Fact]
    public async Task Bound_selects_the_same_records_in_each_form_of_its_kind()
    {
        await StartAsync(Declare);
        await Task.WhenAll(Enumerable.Range(0, 5).Select(day => Store.WriteAsync(tx => tx.Set($"s{day}", new Sale("shop", day)))));
        var time = s_start.AddDays(3);

        Assert.Equal(3, await Store.CountAsync<Sale>("by-time", before: time));
        Assert.Equal(3, await Store.CountAsync<Sale>("by-time", before: time.ToOffset(TimeSpan.FromHours(-7))));
        Assert.Equal(3, await Store.CountAsync<Sale>("by-time", before: time.UtcDateTime));
        Assert.Equal(3, await Store.CountAsync<Sale>("by-time", before: time.LocalDateTime));
        Assert.Equal(4, await Store.CountAsync<Sale>("by-time", before: time.AddMilliseconds(1)));
        Assert.Equal(5, await Store.CountAsync<Sale>("by-time", from: DateTimeOffset.MinValue, before: DateTimeOffset.MaxValue));
        Assert.Equal(2, await Store.CountAsync<Sale>("by-date", from: new DateOnly(2027, 1, 4)));
        Assert.Equal(2, await Store.CountAsync<Sale>("by-shop", "shop", from: 3m, before: long.MaxValue));
        Assert.Equal(0, await Store.CountAsync<Sale>("by-shop", "closed"));
    }

    [Fact]
    public async Task Bound_of_another_kind_than_the_stored_key_is_refused()
    {
        await StartAsync(Declare);
        await Store.WriteAsync(tx => tx.Set("s", new Sale("shop", 1)));

        await AssertRefusedAsync("by-time", new DateOnly(2027, 1, 1), "sorted by a DateTimeOffset, but the bound is a DateOnly");
        await AssertRefusedAsync("by-time", new DateTime(2027, 1, 1, 0, 0, 0, DateTimeKind.Unspecified), "the bound is a DateTime.");
        await AssertRefusedAsync("by-time", s_start.ToUnixTimeMilliseconds(), "the bound is a number");
        await AssertRefusedAsync("by-date", s_start, "sorted by a DateOnly");
        await AssertRefusedAsync("by-date", "2027-01-01", "unlike the String");
        await AssertRefusedAsync("by-date", double.NaN, "unlike the Double");
        await AssertRefusedAsync("all", 1, "has no sort key");

        async Task AssertRefusedAsync(string index, object bound, string reason)
        {
            var ofList = await Assert.ThrowsAsync<ArgumentException>("from", () => Store.ListAsync<Sale>(index, from: bound));
            var ofCount = await Assert.ThrowsAsync<ArgumentException>("before", () => Store.CountAsync<Sale>(index, before: bound));
            Assert.All([ofList, ofCount], refusal => Assert.Contains(reason, refusal.Message, StringComparison.Ordinal));
        }
    }

    [Fact]
    public async Task Expired_records_do_not_count_before_they_are_swept()
    {
        await StartAsync(redis => redis.Record<Sale>(record => record.Index("by-shop", sale => sale.Shop, sale => sale.Day)));
        await Store.WriteAsync(tx =>
        {
            tx.Set("kept", new Sale("shop", 1), TimeSpan.FromHours(1));
            foreach (var number in Enumerable.Range(0, 1100))
            {
                tx.Set($"s{number}", new Sale("shop", number % 2), TimeSpan.FromMilliseconds(50));
            }
        });
        await SoonAsync(async () => Assert.Null(await Store.GetAsync<Sale>("s1099")));

        await Store.WriteAsync(tx => tx.Set("s0", new Sale("shop", 0)));
        await Store.WriteAsync(tx => tx.Set("s1", new Sale("other", 1)));

        Assert.Equal(2, await Store.CountAsync<Sale>("by-shop", "shop"));
        Assert.Equal(1, await Store.CountAsync<Sale>("by-shop", "shop", from: 1));
        Assert.Equal(1, await Store.CountAsync<Sale>("by-shop", "other"));
    }

    [Fact]
    public async Task Range_leaves_out_a_record_whose_entry_is_outdated()
    {
        await StartAsync(redis => redis.Record<Sale>(record => record.OrderedIndex("by-day", sale => sale.Day)));
        await Store.WriteAsync(tx => tx.Set("new", new Sale("shop", 9)));

        // A list sees this if the record changes between the reads of its entry and of its value.
        await Store.WriteAsync(tx => ((Transaction)tx).Index("index:sale:{default}:by-day", "new", score: 1));

        Assert.Empty((await Store.ListAsync<Sale>("by-day", before: 5)).Items);
    }

    [Fact]
    public async Task Rows_of_a_projection_have_ranges_and_counts()
    {
        await StartAsync(redis => redis
            .Record<Account>(record => record.StartsWith<Credited>(credited => new(credited.Amount)))
            .Partition("sales", 4).Record<Sale>(record => record
                .OrderedIndex("by-time", sale => s_start.AddDays(sale.Day))
                .Projects<Account>(new Sale("", 0), account => account.On<Credited>((_, e) => new Sale("shop", (int)e.Event.Amount)))));
        await Eventually.HoldsAsync(async () => Assert.Equal(0, await Store.CountAsync<Sale>("by-time")), "the rows are built");
        foreach (var day in Enumerable.Range(0, 6))
        {
            await Store.TransactAsync(tx => tx.AppendAsync<Account>($"a{day}", new Credited("ann", day)));
            await Store.CatchUpAsync<Account>($"a{day}");
        }

        var page = await Store.ListAsync<Sale>("by-time", descending: true, from: s_start.AddDays(2), before: s_start.AddDays(5));

        Assert.Equal(["a4", "a3", "a2"], page.Items.Select(item => item.Key));
        Assert.Equal(3, await Store.CountAsync<Sale>("by-time", from: s_start.AddDays(2), before: s_start.AddDays(5)));
    }

    [Fact]
    public async Task Count_is_refused_where_it_could_be_wrong()
    {
        await StartAsync(redis => redis.Record<Pet>(record => record.OrderedIndex("all")));
        await Store.WriteAsync(tx => tx.Set("s", new Sale("shop", 1)));
        var indexer = await StoreAsync(redis => redis.Record<Sale>(record => record.OrderedIndex("new")));

        await Assert.ThrowsAsync<ArgumentException>(() => Store.CountAsync<Dog>("all"));
        await Assert.ThrowsAsync<InvalidOperationException>(() => Store.TransactAsync(_ => Store.CountAsync<Pet>("all")));
        await Assert.ThrowsAsync<InvalidOperationException>(() => indexer.CountAsync<Sale>("new"));
    }

    [Fact]
    public async Task List_takes_a_token_as_its_seventh_argument()
    {
        await StartAsync(Declare);

        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => Store.ListAsync<Sale>("all", null, null, 10, false, null, new CancellationToken(canceled: true)));
    }

    /// <summary>Runs assertions once a short time to live has ended.</summary>
    protected abstract Task SoonAsync(Func<Task> assertions);

    private static void Declare(RedisCoordinationBuilder redis) => redis.Partition("sales", 4).Record<Sale>(record => record
        .Index("by-shop", sale => sale.Shop, orderBy: sale => sale.Day)
        .OrderedIndex("by-time", sale => s_start.AddDays(sale.Day))
        .OrderedIndex("by-date", sale => new DateOnly(2027, 1, 1).AddDays(sale.Day))
        .OrderedIndex("all"));

    private async Task<List<string>> ListAllAsync(double? from, double? before, bool descending)
    {
        List<string> ids = [];
        string? cursor = null;
        do
        {
            var page = await Store.ListAsync<Sale>("by-shop", "shop1", cursor, count: 3, descending, from: from, before: before);
            Assert.True(page.Next is null || page.Items.Count == 3, "Only the last page may be short.");
            ids.AddRange(page.Items.Select(item => item.Key));
            cursor = page.Next;
        }
        while (cursor is not null);
        return ids;
    }

    [RedisName("sale")]
    public sealed record Sale(string Shop, int Day);

    [RedisName("pet")]
    [JsonDerivedType(typeof(Dog), "dog")]
    public record Pet;

    public sealed record Dog : Pet;
}
