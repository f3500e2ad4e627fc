using Microsoft.CodeAnalysis;

namespace AspireRedis.Analyzers.Tests;

/// <summary>Tests which uses of indexes and ids the compiler accepts.</summary>
[Trait("Speed", "Fast")]
public sealed class QueryMistakeTests
{
    private const string Types = """
        #nullable enable
        using AspireRedis.Coordination;
        readonly record struct CustomerId(string Value) : ITypedId<string>;
        readonly record struct RoomId(string Value) : ITypedId<string>;
        readonly record struct Unmarked(string Value);
        sealed record Visit(CustomerId Customer, DateOnly Day, string Name, string? Nickname, TimeOnly At, float Price)
        {
            public static readonly RecordIndex<Visit, DateOnly, TimeOnly> ByDay = new("by-day", visit => visit.Day, visit => visit.At);
            public static readonly RecordIndex<Visit, CustomerId> ByCustomer = new("by-customer", visit => visit.Customer);
            public static readonly RecordIndex<Visit, string> ByNickname = new("by-nickname", visit => visit.Nickname);
            public static readonly OrderedIndex<Visit, float> ByPrice = new("by-price", visit => visit.Price);
            public static readonly UniqueIndex<Visit, string> Names = new("name", visit => visit.Name);
            public static readonly UniquePerPartitionKeyIndex<Visit, string> TenantNames = new("tenant-name", visit => visit.Name);
        }
        """;

    private const string Locals = """
        #nullable enable
        DateOnly day = default; CustomerId ann = new("ann"); CancellationToken token = new(flag); string[] ids = ["a"];
        string? missing = flag ? "a" : null;
        _ = (day, ann, token, ids, missing);

        """;

    [Theory]
    [InlineData("store.Query(Visit.Byday, day);", "store.Query(Visit.ByDay, day);")]
    [InlineData("store.Query(Visit.ByDay, \"8 Jan\");", "store.Query(Visit.ByDay, new DateOnly(2027, 1, 8));")]
    [InlineData("store.Query(Visit.ByDay, 20270108);", "store.Query(Visit.ByDay, day);")]
    [InlineData("store.Query(Visit.ByDay);", "store.Query(Visit.ByPrice);")]
    [InlineData("store.Query(Visit.ByPrice, 1f);", "store.Query(Visit.ByPrice).From(1f);")]
    [InlineData("store.Query(Visit.ByCustomer, \"ann\");", "store.Query(Visit.ByCustomer, ann);")]
    [InlineData("store.Query(Visit.ByCustomer, new RoomId(\"a\"));", "store.Query(Visit.ByCustomer, new CustomerId(\"a\"));")]
    [InlineData("store.Query(Visit.ByDay, day).From(token);", "await store.Query(Visit.ByDay, day).CountAsync(token);")]
    [InlineData("store.Query(Visit.ByDay, day).Before(day);", "store.Query(Visit.ByDay, day).Descending().Before(TimeOnly.MaxValue);")]
    [InlineData("store.Query(Visit.ByPrice).From(0.1);", "store.Query(Visit.ByPrice).From(0.1f);")]
    [InlineData("store.Query(Visit.ByCustomer, ann).From(1);", "store.Query(Visit.ByCustomer, ann).Descending();")]
    [InlineData("store.Query(Visit.Names, \"a\");", "await store.FindAsync(Visit.Names, \"a\");")]
    [InlineData("await store.FindAsync(Visit.ByDay, day);", "await tx.FindAsync(Visit.Names, \"a\");")]
    [InlineData("await tx.FindAsync(Visit.TenantNames, \"a\");", "await tx.FindAsync(Visit.TenantNames, \"a\", ann);")]
    [InlineData("new OrderedIndex<Visit, string>(\"a\", v => v.Name);", "new OrderedIndex<Visit, TimeOnly>(\"a\", v => v.At);")]
    [InlineData("redis.Record<Exception>(r => r.Index(Visit.ByDay));", "redis.Record<Visit>(r => r.Index(Visit.ByDay));")]
    [InlineData("tx.Delete<Visit>(new Unmarked(\"a\"));", "tx.Delete<Visit>(ann);")]
    [InlineData("tx.Delete<Visit>(1.5);", "tx.Delete<Visit>(1);")]
    public async Task Mistake_does_not_compile_but_its_correction_does(string mistake, string correction)
    {
        Assert.Empty(await CompileAsync(correction));
        Assert.Contains(await CompileAsync(mistake), diagnostic => diagnostic.Severity == DiagnosticSeverity.Error);
    }

    [Theory]
    [InlineData("await store.GetAsync<Visit>(missing);")]
    [InlineData("await tx.GetAsync<Visit>(missing);")]
    [InlineData("tx.Cancel<Visit>(missing, \"reason\");")]
    [InlineData("store.Query(Visit.ByNickname, missing);")]
    public async Task String_that_may_be_null_causes_a_warning(string statement)
        => Assert.Contains(await CompileAsync(statement), diagnostic => diagnostic.Id == "CS8604");

    [Fact]
    public async Task Calls_with_strings_compile_without_a_warning()
    {
        Assert.Empty(await CompileAsync("""
            await store.GetAsync<Visit>(null!);
            await store.GetAsync<Visit>(id: flag ? "a" : $"{day}", token);
            await tx.GetAsync<Visit>(missing ?? "a");
            await Task.WhenAll(System.Linq.Enumerable.Select(ids, tx.GetAsync<Visit>));
            await Task.WhenAll(System.Linq.Enumerable.Select(ids, tx.GetVersionAsync<Visit>));
            await Task.WhenAll(System.Linq.Enumerable.Select(ids, tx.GetSagaAsync<Visit>));
            Array.ForEach(ids, tx.Delete<Visit>);
            redis.Record<Visit>(row => row.Projects<Visit>(null!, source => source
                .On<Visit>(e => e.Event.Nickname, (visit, _) => visit)
                .On<Visit>(_ => null, (visit, _) => visit)
                .On<Visit>(_ => throw new FormatException(), (visit, _) => visit)));
            """));
    }

    private static async Task<List<Diagnostic>> CompileAsync(string statements)
    {
        using var solution = new TestSolution().Add("App", TestSolution.Program(Locals + statements), Types);
        return await solution.CompileAsync("App");
    }
}
