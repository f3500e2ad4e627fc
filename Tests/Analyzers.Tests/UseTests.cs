using System.Text.Json;

namespace AspireRedis.Analyzers.Tests;

/// <summary>Tests which classes the analyzer finds in the calls of the library.</summary>
[Trait("Speed", "Fast")]
public sealed class UseTests
{
    // Each @ becomes a class of its own.
    private static readonly string[] s_uses =
    [
        "await tx.GetAsync<@>(\"\");", "tx.Set(\"\", new @());", "tx.Delete<@>(\"\");", "await tx.GetVersionAsync<@>(\"\");",
        "await tx.AppendAsync<@>(\"\", new @());", "tx.Publish(new @());", "tx.Publish<object>(new @());",
        "tx.Schedule(new @(), TimeSpan.Zero);", "tx.CancelScheduled<@>(\"\");", "tx.Broadcast(new @());",
        "await store.GetAsync<@>(\"\");", "await store.CatchUpAsync<@>(\"\");", "store.ReadHistoryAsync<@>(\"\");",
        "await store.GetManyAsync<@>([1]);", "store.Query(new OrderedIndex<@>(\"\"));",
        "redis.Record<@>(row => row.Projects<@>(source => source.StartsWith<@>(null)));",
        "await events.PublishAsync(new @());", "await channels.BroadcastAsync(new @());", "await channels.SubscribeAsync<@>(null);",
        "await projections.RebuildAsync<@>();", "await groups.EraseAsync<@>(_ => true);", "group.Skip<@>();",
        "redis.Record<@>(record => record.StartsWith<@>(null).Fold<@>(null));", "redis.ConfigureEvent<@>(_ => { });",
        "redis.Record<@>(row => row.Projects<@>(null, source => source.On<@>(null).OnEach<@>(null, null)));",
        "redis.ConfigureChannel<@>(_ => { });", "redis.Partition(\"\", 2).Record<@>().Event<@>(null);",
        "redis.AddHandler<@, IEventHandler<object>>(\"\");", "redis.AddChannelHandler<@, IChannelHandler<object>>();",
        "_ = typeof(IEventHandler<@>);", "_ = typeof(ITransactionalHandler<@>);", "_ = typeof(IBatchHandler<@>);",
        "_ = typeof(IChannelHandler<@>);", "redis.AddSaga<@>(saga => saga.WaitFor<@>(\"\", TimeSpan.Zero).WaitUntil<@>(\"\", null));",
        "tx.Start(\"\", new @());", "tx.Signal<@>(\"\", new @());", "tx.Cancel<@>(\"\", \"\");", "await sagas.GetAsync<@>(\"\");",
        "sql.Publish(new @());", "sql.Schedule(new @(), TimeSpan.Zero);", "sql.CancelScheduled<@>(\"\");", "sql.Start(\"\", new @());",
        "sql.Signal<@>(\"\", new @());", "memory.Published<@>();", "tx?.Delete<@>(\"\");", "Action<string> delete = tx.Delete<@>;",
        "tx.Publish<object>(flag ? new @() : new @());", "await tx.AppendAsync<@>(\"\", flag switch { true => new @(), _ => new @() });",
    ];

    [Fact]
    public async Task Each_call_that_takes_a_stored_class_gives_it_a_name()
    {
        var parts = string.Join('\n', s_uses).Split('@');
        var numbers = Enumerable.Range(1, parts.Length - 1).ToList();
        var statements = parts[0] + string.Concat(numbers.Select(number => $"C{number}{parts[number]}"));

        var names = await TestSolution.NamesAfterFixAsync(statements, string.Concat(numbers.Select(number => $"record C{number};\n")));

        Assert.Equal(numbers.Select(number => $"C{number}=c{number}"), names.Split(' '));
    }

    [Fact]
    public async Task Names_are_those_of_the_policy_that_0_3_0_used()
    {
        var random = new Random(1);
        var generated = Enumerable.Range(0, 1000).Select(_ => "Xx_"[random.Next(3)] + random.GetString("ABZİÄΣabzßσǅ019٣_ʰ中", random.Next(9)));
        var classes = generated.Concat(["IOrder", "HTTPRequestSent", "Order2FA", "V2", "SHA256Hash", "Top10Items", "Snake_Case"]).Distinct().ToList();

        var names = await TestSolution.NamesAfterFixAsync(
            string.Concat(classes.Select(name => $"tx.Delete<Types.{name}>(null);\n")),
            "namespace Types;\n" + string.Concat(classes.Select(name => $"class {name};\n")));

        Assert.Equal(classes.Select(name => $"{name}={JsonNamingPolicy.KebabCaseLower.ConvertName(name)}"), names.Split(' '));
    }

    [Fact]
    public async Task Results_sources_of_upcasts_generic_types_and_base_types_of_handlers_need_no_name()
    {
        var names = await TestSolution.NamesAfterFixAsync(
            """
            await store.TransactAsync(_ => Task.FromResult(new Result()));
            redis.Record<Seat>(record => record.Upcast<Earlier>(1, _ => null));
            redis.ConfigureEvent<Seat>(seat => seat.Upcast<Earlier>(1, _ => null));
            tx.Delete<Box<Result>>("");
            _ = typeof(IEventHandler<IEvent>);
            """,
            "record Result(Part Part = null); record Part; record Earlier; record Seat(Part Part); record Box<T>; interface IEvent;");

        Assert.Equal("Seat=seat", names);
    }

    [Fact]
    public async Task Name_option_counts_only_for_its_own_kind()
    {
        var names = await TestSolution.NamesAfterFixAsync(
            """
            redis.Record<Row>(record => record.Version(2).Name("a")).Record<Both>(record => record.Name("b"));
            redis.ConfigureEvent<Sold>(sold => sold.Name = "c").ConfigureChannel<string>(channel => channel.Name = "d");
            redis.AddSaga<Trip>(saga => saga.Name("e"));
            tx.Set("", new Row());
            tx.Start("", new Trip());
            tx.Publish(new Sold());
            tx.Broadcast("text");
            tx.Publish(new Both());
            """,
            "record Row; record Sold; record Trip; record Both;");

        Assert.Equal("Both=both", names);
    }

    [Fact]
    public async Task Type_parameters_are_followed_through_methods_classes_cycles_and_projects()
    {
        using var solution = new TestSolution()
            .Add("Library", """
                using AspireRedis.Coordination;
                public class Repository<T>(IRedisTransaction tx) where T : class { public void Save(T value) => tx.Set("", value); }
                public static class Bus
                {
                    public static void Send<T, TOther>(this IRedisTransaction tx, T one, TOther other) where T : class => Retry(tx, one);
                    static void Retry<T>(IRedisTransaction tx, T one) where T : class { tx.Publish(one); tx.Send(one, 0); }
                }
                """)
            .Add("App", TestSolution.Program("tx.Send(new Sent(), new Other());"), "record Sent; record Other; record Kept; class Seats() : Repository<Kept>(null);");

        await solution.FixAsync();

        Assert.Equal("Sent=sent Kept=kept", await solution.NamesAsync());
    }

    [Fact]
    public async Task Call_whose_argument_does_not_compile_yet_is_found()
    {
        using var solution = new TestSolution().Add("App", TestSolution.Program("redis.Record<Seat>(record => record.Gone());"), "record Seat;");

        await solution.FixAsync(compiles: false);

        Assert.Equal("Seat=seat", await solution.NamesAsync());
    }
}
