using System.Globalization;

namespace AspireRedis.Coordination.Tests.Commits.Records;

// Tests typed ids, and the read of many records.
public abstract partial class QueryCases
{
    private const string GuidText = "0198c5a1-7b2e-7c3d-9f4a-5b6c7d8e9f0a";

    private static readonly Guid s_guid = Guid.Parse(GuidText);

    [Fact]
    public async Task Typed_id_Guid_and_number_have_the_key_of_their_usual_text()
    {
        await StartAsync(redis => redis.Partition("courses", 3).Record<Course>());
        CultureInfo.CurrentCulture = new CultureInfo("") { NumberFormat = { NegativeSign = "~" } };
        RecordId[] ids = [new RoomId("a/1"), new TeacherId(s_guid), new Floor(-2), new Badge(long.MaxValue), Guid.Empty, -7, 8L];
        string[] texts = ["a/1", GuidText, "-2", "9223372036854775807", "00000000-0000-0000-0000-000000000000", "-7", "8"];

        foreach (var (number, id) in ids.Index())
        {
            await Store.WriteAsync(tx => tx.Set(id, new Course(number)));

            Assert.Equal(texts[number], id.ToString());
            Assert.Equal(new Course(number), await Store.GetAsync<Course>(texts[number]));
            Assert.Equal(new Course(number), await Store.TransactAsync(tx => tx.GetAsync<Course>(id)));
            await Store.WriteAsync(tx => tx.Delete<Course>(id));
            Assert.Null(await Store.GetAsync<Course>(id));
        }
    }

    [Fact]
    public async Task Typed_id_selects_a_history()
    {
        await StartAsync(redis => redis.Record<Course>(record => record.StartsWith<Planned>(_ => new(1)).Fold<Planned>((_, _) => new(2))));
        var id = new TeacherId(s_guid);
        await Store.TransactAsync(tx => tx.AppendAsync<Course>(id, new Planned(null)));
        await Store.TransactAsync(tx => tx.AppendAsync<Course>(GuidText, new Planned(null), expectedVersion: 1));

        Assert.Equal(2, await Store.TransactAsync(tx => tx.GetVersionAsync<Course>(id)));
        Assert.Equal(2, await Store.ReadHistoryAsync<Course>(id).CountAsync());
        Assert.Equal(new Course(1), await Store.GetAtVersionAsync<Course>(id, 1));
    }

    [Fact]
    public async Task Missing_id_is_refused_as_a_null_string_is()
    {
        await StartAsync();

        await Assert.ThrowsAsync<ArgumentNullException>("id", () => Store.GetAsync<Course>(null!));
        await Assert.ThrowsAsync<ArgumentNullException>("id", () => Store.GetAsync<Course>(default(RoomId)));
        await Assert.ThrowsAsync<ArgumentNullException>("id", () => Store.GetAsync<Course>((TeacherId)null!));
        await Assert.ThrowsAsync<ArgumentNullException>("id", () => Store.WriteAsync(tx => tx.Set(default, new Course(1))));
        await Assert.ThrowsAsync<ArgumentException>("id", () => Store.GetManyAsync<Course>([new RoomId("a"), new RoomId("")]));
    }

    [Fact]
    public async Task Typed_id_has_the_list_of_the_value_that_it_wraps()
    {
        var byRoom = new RecordIndex<Lesson, RoomId>("by-room", lesson => lesson.Room);
        var byTeacher = new RecordIndex<Lesson, TeacherId>("by-teacher", lesson => lesson.Teacher);
        var floor = new UniquePerPartitionKeyIndex<Lesson, Floor?>("floor", lesson => lesson.Floor);
        await StartAsync(redis => redis.Record<Lesson>(record => record.Index(byRoom).Index(byTeacher).Index(floor)));
        var plainRoom = new RecordIndex<Lesson, string>("by-room", lesson => lesson.Room.Value);
        var plainTeacher = new RecordIndex<Lesson, Guid?>("by-teacher", lesson => lesson.Teacher?.Value);
        var plainFloor = new UniquePerPartitionKeyIndex<Lesson, int?>("floor", lesson => lesson.Floor?.Value);
        var plain = await StoreAsync(redis => redis.Record<Lesson>(
            record => record.Index(plainRoom).Index(plainTeacher).Index(plainFloor)));
        var room = new RoomId("Ø \"1\"");

        await Store.WriteAsync(tx => tx.Set("7/typed", new Lesson(room, new TeacherId(s_guid), new Floor(1))));
        await plain.WriteAsync(tx => tx.Set("7/plain", new Lesson(room, new TeacherId(s_guid), new Floor(2))));
        await Store.WriteAsync(tx => tx.Set("7/empty", new Lesson(default, null, null)));

        RecordQuery<Lesson>[] queries =
        [
            Store.Query(byRoom, room), Store.Query(byTeacher, new TeacherId(s_guid)),
            plain.Query(plainRoom, room.Value), plain.Query(plainTeacher, s_guid),
        ];
        foreach (var query in queries)
        {
            Assert.Equal(["7/plain", "7/typed"], await query.Select(item => item.Key).ToListAsync());
        }

        Assert.Equal("7/plain", (await Store.FindAsync(floor, new Floor(2), new Badge(7)))?.Key);
        Assert.Equal("7/typed", (await plain.FindAsync(plainFloor, 1, "7"))?.Key);
        Assert.Throws<ArgumentNullException>(() => Store.Query(byRoom, default));
    }

    [Fact]
    public async Task Many_records_come_in_the_order_of_their_ids_from_all_partitions()
    {
        await StartAsync(redis => redis.Partition("courses", 4).Record<Course>());
        await AddCoursesAsync(40);
        var numbers = Enumerable.Range(0, 1100).Select(number => number * 7 % 50).ToList();
        var expected = numbers.ConvertAll(number => number < 40 ? new Course(number) : null);

        Assert.Equal(expected, await Store.GetManyAsync<Course>([.. numbers]));
        Assert.Equal([new Course(3), null], await Store.GetManyAsync<Course>(new List<string> { "3", "none" }));
        Assert.Equal([new Course(5)], await Store.GetManyAsync<Course>([new Floor(5)]));
        Assert.Empty(await Store.GetManyAsync<Course>([]));
    }

    [Fact]
    public async Task Read_of_many_records_throws_if_it_is_cancelled_in_a_transaction_or_finds_an_unreadable_one()
    {
        await StartAsync();
        var newer = await StoreAsync(redis => redis.Record<Course>(record => record.Version(2)));
        await newer.WriteAsync(tx => tx.Set(2, new Course(2)));

        await Assert.ThrowsAsync<InvalidDataException>(() => Store.GetManyAsync<Course>([1, 2]));
        await Assert.ThrowsAsync<InvalidOperationException>(() => Store.TransactAsync(_ => Store.GetManyAsync<Course>([1])));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => Store.GetManyAsync<Course>([1, 3], new(canceled: true)));
    }

    public readonly record struct RoomId(string Value) : ITypedId<string>;

    public readonly record struct Floor(int Value) : ITypedId<int>;

    public readonly record struct Badge(long Value) : ITypedId<long>;

    public sealed record TeacherId(Guid Value) : ITypedId<Guid>;

    [RedisName("lesson")]
    public sealed record Lesson(RoomId Room, TeacherId? Teacher, Floor? Floor);

    [RedisName("planned")]
    public sealed record Planned(TeacherId? Teacher);
}
