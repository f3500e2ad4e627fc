using System.Collections.Immutable;
using AspireRedis.Coordination;
using static AspireRedis.Benchmarks.Growth.Workload;

namespace AspireRedis.Benchmarks.Growth.Workloads;

/// <summary>Histories, their replay, and projections.</summary>
internal static class HistoryWorkloads
{
    private const int Appends = 40;

    public static Workload[] All { get; } =
    [
        .. Constant("histories.append", 230, "events", AppendAsync, Library),
        .. Linear("histories.commit", 60, "events", CommitAsync, Library),
        .. Linear("histories.read", 230, "events", ReadAsync, Library),
        .. Constant("histories.show", 230, "events", ShowAsync, Via.Page),
        .. Linear("histories.replay", 170, "events", ReplayAsync, Library),
        .. Linear("projections.build", 140, "histories", scene => BuildAsync(scene, number => $"a{number}"), Library),
        .. Linear("projections.build-long", 330, "events", scene => BuildAsync(scene, _ => "a"), Library),
        .. Linear("projections.follow", 110, "histories", FollowAsync, Library),
        .. Constant("projections.catch-up", 230, "events", CatchUpAsync, Library),
    ];

    private static void DeclareAccounts(RedisCoordinationBuilder redis) => redis.Record<Account>(record => record
        .StartsWith<Booked>(booked => new Account(booked.Amount))
        .Fold<Booked>((account, booked) => new Account(account.Balance + booked.Amount)));

    // This state is immutable, and grows with each event.
    private static void DeclareStatements(RedisCoordinationBuilder redis) => redis.Record<Statement>(record => record
        .StartsWith<Booked>(booked => new Statement([booked]))
        .Fold<Booked>((statement, booked) => new Statement(statement.Lines.Add(booked))));

    private static void DeclareTotal(RedisCoordinationBuilder redis)
    {
        DeclareAccounts(redis);
        redis.Record<Total>(record => record.Projects<Account>(new Total(0), account => account
            .On<Booked>(_ => "all", (total, booked) => new Total(total.Sum + booked.Event.Amount))));
    }

    private static Task<long> BookAsync<T>(IRedisTransaction tx, string id)
        where T : class
        => tx.AppendAsync<T>(id, new Booked("Rent for the month", 1));

    private static async Task StartWithAccountAsync(Scene scene, Action<RedisCoordinationBuilder> declare)
    {
        await scene.StartAsync(declare);
        await scene.FillAsync((tx, _) => BookAsync<Account>(tx, "a"));
    }

    private static async Task UntilTotalAsync(Scene scene, int sum)
    {
        await scene.UntilAsync(async () => await scene.Get<IRecordMigrations>().ListAsync() is []);
        await scene.UntilAsync(async () => await scene.Store.GetAsync<Total>("all") == new Total(sum));
    }

    private static async Task AppendAsync(Scene scene)
    {
        await StartWithAccountAsync(scene, DeclareAccounts);
        await scene.Meter.OnceAsync(async () =>
        {
            for (var i = 0; i < Appends; i++)
            {
                await scene.Store.TransactAsync(tx => BookAsync<Account>(tx, "a"));
            }
        });
    }

    private static async Task CommitAsync(Scene scene)
    {
        await scene.StartAsync(DeclareStatements);
        await scene.Meter.RepeatAsync(() =>
        {
            var id = $"{Guid.NewGuid():N}";
            return scene.Store.TransactAsync(tx => Task.WhenAll(Enumerable.Range(0, scene.Size).Select(_ => BookAsync<Statement>(tx, id))));
        });
    }

    private static async Task ReadAsync(Scene scene)
    {
        await StartWithAccountAsync(scene, DeclareAccounts);
        await scene.Meter.RepeatAsync(async () => Scene.Check(await scene.Store.ReadHistoryAsync<Account>("a").CountAsync() == scene.Size));
    }

    private static async Task ShowAsync(Scene scene)
    {
        await StartWithAccountAsync(scene, DeclareAccounts);
        await scene.MeasurePageAsync("records?id=a");
    }

    private static async Task ReplayAsync(Scene scene)
    {
        await scene.StartAsync(DeclareStatements);
        await scene.FillAsync((tx, _) => BookAsync<Statement>(tx, "s"));
        await scene.Meter.RepeatAsync(async () =>
        {
            var statement = await scene.Store.GetAtVersionAsync<Statement>("s", scene.Size);
            Scene.Check(statement!.Lines.Count == scene.Size);
        });
    }

    private static async Task BuildAsync(Scene scene, Func<int, string> idOf)
    {
        await scene.StartAsync(DeclareAccounts);
        await scene.FillAsync((tx, number) => BookAsync<Account>(tx, idOf(number)));
        await scene.StartAsync(DeclareTotal);
        await UntilTotalAsync(scene, scene.Size);
        await scene.Meter.RepeatAsync(async () =>
        {
            await scene.Get<IProjections>().RebuildAsync<Total>();
            await UntilTotalAsync(scene, scene.Size);
        });
    }

    private static async Task FollowAsync(Scene scene)
    {
        await scene.StartAsync(DeclareTotal);
        var sum = 0;
        await scene.Meter.RepeatAsync(async () =>
        {
            await Scene.EachAsync(scene.Size, number => scene.Store.TransactAsync(tx => BookAsync<Account>(tx, $"a{number}")));
            sum += scene.Size;
            await UntilTotalAsync(scene, sum);
        });
    }

    private static async Task CatchUpAsync(Scene scene)
    {
        await StartWithAccountAsync(scene, DeclareTotal);
        await UntilTotalAsync(scene, scene.Size);
        await scene.Meter.RepeatAsync(async () =>
        {
            await scene.Store.CatchUpAsync<Account>("a");
            Scene.Check(await scene.Store.GetAsync<Total>("all") == new Total(scene.Size));
        });
    }

    [RedisName("booked")]
    private sealed record Booked(string Text, int Amount);

    [RedisName("account")]
    private sealed record Account(int Balance);

    [RedisName("statement")]
    private sealed record Statement(ImmutableList<Booked> Lines);

    [RedisName("total")]
    private sealed record Total(int Sum);
}
