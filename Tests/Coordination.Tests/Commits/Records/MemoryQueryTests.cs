using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Commits.Records;

[Trait("Speed", "Fast")]
public sealed class MemoryQueryTests : QueryCases
{
    private readonly InMemoryRedis _redis = new(TimeProvider.System);

    [Fact]
    public async Task Type_that_cannot_be_a_value_or_a_sort_key_is_refused_at_the_declaration()
    {
        await AssertRefusedAsync(new OrderedIndex<Course, Guid>("sorted", _ => Guid.Empty), "cannot be sorted by a System.Guid");
        await AssertRefusedAsync(new OrderedIndex<Course, char>("sorted", _ => 'a'), "cannot be sorted by a System.Char");
        await AssertRefusedAsync(new RecordIndex<Course, int, (int, int)>("sorted", _ => 1, _ => (1, 2)), "cannot be sorted by");
        await AssertRefusedAsync(new RecordIndex<Course, (string, bool)>("pair", _ => ("ann", true)), "Join several values");
        await AssertRefusedAsync(new UniqueIndex<Course, decimal>("price", _ => 1m), "cannot compare values of type System.Decimal");

        async Task AssertRefusedAsync(RecordIndex<Course> index, string reason)
        {
            var refusal = await Assert.ThrowsAsync<ArgumentException>(
                () => StartAsync(redis => redis.Record<Course>(record => record.Index(index))));
            Assert.Contains(reason, refusal.Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Start_of_a_row_is_refused_where_it_could_lose_events()
    {
        var empty = new Log("");

        await AssertRefusedAsync(rows => rows.Projects<Course>(course => course.On<Planned>((log, _) => log)), "either an empty row");
        await AssertRefusedAsync(rows => rows.Projects<Course>(empty, Start), "either an empty row");
        await AssertRefusedAsync(rows => rows.Projects<Course>(Start).Projects<Lesson>(empty, Share), "no common order");
        await AssertRefusedAsync(rows => rows.Projects<Course>(course => Share(course.StartsWith<Planned>(_ => empty))), "no common order");

        void Start(ProjectionBuilder<Log> source) => source.StartsWith<Planned>(_ => empty);

        static void Share(ProjectionBuilder<Log> source) => source.On<Audited>(e => e.Event.Note, (log, _) => log);

        async Task AssertRefusedAsync(Action<RecordBuilder<Log>> declare, string reason)
        {
            var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync(redis => redis.Record(declare)));
            Assert.Contains(reason, refusal.Message, StringComparison.Ordinal);
        }
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);
}
