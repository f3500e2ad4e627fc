namespace AspireRedis.Coordination.Tests.Commits.Records;

/// <summary>Tests the sort keys of indexes, the object of a query, and what both have in common with release 0.3.0.</summary>
public abstract partial class QueryCases : TestHosts
{
    private static readonly DateTimeOffset s_start = new(2027, 1, 1, 0, 0, 0, TimeSpan.Zero);
    private static readonly OrderedIndex<Course, int> s_byNumber = new("by-number", course => course.Number);

    [Fact]
    public Task Times_of_day_are_compared_as_in_CSharp()
        => CompareAsync(TimeOnly.MinValue, new TimeOnly(1), new TimeOnly(9, 30), new TimeOnly(18, 0), TimeOnly.MaxValue);

    [Fact]
    public Task Durations_are_compared_as_in_CSharp()
        => CompareAsync(TimeSpan.MinValue, TimeSpan.FromTicks(-1), TimeSpan.Zero, TimeSpan.FromHours(2), TimeSpan.MaxValue);

    [Fact]
    public Task Floats_are_compared_as_in_CSharp() => CompareAsync(float.MinValue, -0.1f, 0f, 0.1f, 0.7f, 19.99f);

    [Fact]
    public Task Decimals_are_compared_as_in_CSharp() => CompareAsync(-0.1m, 0m, 0.1m, 0.10m, 10m / 3, 19.99m);

    [Fact]
    public Task Enums_are_compared_as_in_CSharp() => CompareAsync(DayOfWeek.Sunday, DayOfWeek.Monday, DayOfWeek.Friday);

    [Fact]
    public Task Instants_are_compared_as_in_CSharp_also_within_a_millisecond() => CompareAsync(
        DateTimeOffset.MinValue,
        DateTimeOffset.UnixEpoch.AddTicks(-1),
        s_start.AddTicks(-1),
        s_start,
        s_start.AddTicks(3).ToOffset(TimeSpan.FromHours(-7)),
        s_start.AddTicks(7),
        s_start.AddMilliseconds(1),
        DateTimeOffset.MaxValue);

    [Fact]
    public Task DateTimes_are_compared_by_their_wall_clock_up_to_the_last_tick_of_a_day() => CompareAsync(
        DateTime.MinValue,
        s_start.UtcDateTime.AddTicks(-1),
        s_start.UtcDateTime,
        DateTime.SpecifyKind(s_start.UtcDateTime, DateTimeKind.Local),
        s_start.DateTime.AddTicks(1),
        s_start.DateTime.AddHours(1),
        DateTime.MaxValue);

    [Fact]
    public async Task Infinite_bound_is_compared_but_NaN_is_refused()
    {
        var index = new OrderedIndex<Course, double>("sorted", course => course.Number);
        await StartAsync(redis => redis.Record<Course>(record => record.Index(index)));
        await AddCoursesAsync(2);
        var all = Store.Query(index);

        Assert.Equal(2, await all.From(double.NegativeInfinity).Before(double.PositiveInfinity).CountAsync());
        Assert.Empty(await all.From(double.PositiveInfinity).ToListAsync());
        Assert.Equal(0, await all.Before(double.NegativeInfinity).CountAsync());
        Assert.Throws<ArgumentException>(() => all.From(double.NaN));
        Assert.Throws<ArgumentException>(() => all.Before(double.NaN));
    }

    [Fact]
    public async Task Options_return_new_queries_and_a_second_bound_only_narrows()
    {
        await StartAsync(redis => redis.Record<Course>(record => record.Index(s_byNumber)));
        await AddCoursesAsync(6);
        var middle = Store.Query(s_byNumber).From(1).Before(5);

        Assert.Equal([4, 3, 2], await NumbersAsync(middle.Descending().SkipUnreadable().InPartition(0).From(2)));
        Assert.Equal([1, 2, 3, 4], await NumbersAsync(middle.From(0).Before(9)));
        Assert.Equal([1, 2], await NumbersAsync(middle.Before(3)));
        Assert.Equal([1, 2, 3, 4], await NumbersAsync(middle));
        Assert.Throws<ArgumentOutOfRangeException>("partition", () => middle.InPartition(1));
    }

    [Fact]
    public async Task Enumeration_reads_page_by_page_while_the_caller_deletes_records()
    {
        await StartAsync(redis => redis.Partition("courses", 3).Record<Course>(record => record.Index(s_byNumber)));
        await AddCoursesAsync(230);

        List<int> seen = [];
        await foreach (var (id, course) in Store.Query(s_byNumber))
        {
            seen.Add(course.Number);
            if (course.Number == 99)
            {
                await Store.WriteAsync(tx => tx.Delete<Course>(id));
                await Store.WriteAsync(tx => tx.Delete<Course>("100"));
            }
        }

        Assert.Equal(Enumerable.Range(0, 230).Except([100]), seen);
    }

    [Fact]
    public async Task Unreadable_record_at_a_bound_counts_in_one_of_two_adjacent_ranges()
    {
        var index = new OrderedIndex<Course, DateTime>("sorted", course => s_start.DateTime.AddDays(course.Number));
        await StartAsync(redis => redis.Record<Course>(record => record.Index(index)));
        var newer = await StoreAsync(
            redis => redis.Record<Course>(record => record.Index(index).Version(2).Upcast<Course>(1, old => old, keepsIndexes: true)));
        await newer.WriteAsync(tx => tx.Set("a", new Course(0)));

        Assert.Equal(1, await Store.Query(index).From(s_start.DateTime).CountAsync());
        Assert.Equal(0, await Store.Query(index).Before(s_start.DateTime).CountAsync());
    }

    [Fact]
    public async Task Labels_keys_scores_and_cursors_are_those_of_release_0_3_0()
    {
        var byDay = new RecordIndex<Course, DayOfWeek, DateTimeOffset>("by-day", _ => DayOfWeek.Monday, _ => s_start.AddTicks(7));
        await StartAsync(redis => redis.Record<Course>(record => record
            .Index(byDay)
            .Index(new RecordIndex<Course, string>("by-room", _ => "a b"))
            .Index(new OrderedIndex<Course>("all"))
            .Index(new OrderedIndex<Course, DateTime>("by-clock", _ => s_start.DateTime.AddTicks(5000)))
            .Index(new UniqueIndex<Course, int?>("number", course => course.Number))
            .Index(new UniquePerPartitionKeyIndex<Course, bool>("open", _ => true))));
        await AddCoursesAsync(3);
        var root = Get<DeploymentRoot>();
        var stored = await root.Store.ReadRecordAsync(root.Store.Records.Of<Course>(), "1", default);

        Assert.Equal(
            "all by-clock:ordered by-day:value:ordered by-room:value number:value:unique open:value:unique:per-key",
            string.Join(' ', root.Store.Records.Of<Course>().Options.Indexes.Values.Select(index => index.Label)));
        Assert.Equal("all by-clock by-day/Monday by-room/a%20b =number/1 =open/1/true", stored!.Memberships);
        Assert.Equal(1798761600000.5, await ScoreAsync("index:course:{default}:by-clock"));
        Assert.Equal(1798761600000, await ScoreAsync("index:course:{default}:by-day/Monday"));

        var query = Store.Query(byDay, DayOfWeek.Monday);
        Assert.Equal("MTc5ODc2MTYwMDAwMCAw", (await query.ToPageAsync(count: 1)).Next);
        Assert.Equal(["1", "2"], (await query.ToPageAsync(cursor: "MTc5ODc2MTYwMDAwMCAw")).Items.Select(item => item.Key));

        async Task<double> ScoreAsync(string key) => (await root.Store.Storage.ListAsync(key, null, 1, false, default))[0].Score;
    }

    private static ValueTask<List<int>> NumbersAsync(RecordQuery<Course> query) => query.Select(item => item.Value.Number).ToListAsync();

    private Task AddCoursesAsync(int count)
        => Task.WhenAll(Enumerable.Range(0, count).Select(number => Store.WriteAsync(tx => tx.Set($"{number}", new Course(number)))));

    /// <summary>Stores a record for each of these ascending keys, and checks the range between each pair of them.</summary>
    private async Task CompareAsync<TKey>(params TKey[] keys)
        where TKey : struct, IComparable
    {
        var index = new OrderedIndex<Course, TKey>("sorted", course => keys[course.Number]);
        await StartAsync(redis => redis.Partition("courses", 2).Record<Course>(record => record.Index(index)));
        await AddCoursesAsync(keys.Length);
        var numbers = Enumerable.Range(0, keys.Length).ToList();

        Assert.Equal(numbers, await NumbersAsync(Store.Query(index)));
        foreach (var from in keys)
        {
            var later = numbers.FindAll(number => keys[number].CompareTo(from) >= 0);
            await AssertSelectsAsync(later, Store.Query(index).From(from));
            foreach (var before in keys)
            {
                var between = later.FindAll(number => keys[number].CompareTo(before) < 0);
                await AssertSelectsAsync(between, Store.Query(index).From(from).Before(before));
            }
        }

        static async Task AssertSelectsAsync(List<int> expected, RecordQuery<Course> query)
        {
            Assert.Equal(expected, await NumbersAsync(query));
            Assert.Equal(expected.Count, await query.CountAsync());
        }
    }

    [RedisName("course")]
    public sealed record Course(int Number);
}
