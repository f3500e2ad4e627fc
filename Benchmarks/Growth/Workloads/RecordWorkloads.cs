using System.Collections.Immutable;
using AspireRedis.Coordination;
using static AspireRedis.Benchmarks.Growth.Workload;

namespace AspireRedis.Benchmarks.Growth.Workloads;

/// <summary>Records, transactions, indexes, lists and migrations.</summary>
internal static class RecordWorkloads
{
    private static readonly UniqueIndex<Member, string> s_email = new("email", member => member.Email);
    private static readonly RecordIndex<Member, string, int> s_byClub =
        new("by-club", member => member.Club, orderBy: member => member.Points);
    private static readonly OrderedIndex<Member> s_all = new("all");

    public static Workload[] All { get; } =
    [
        .. Constant("records.change", 370, "records", ChangeAsync, Library),
        .. Linear("records.commit", 70, "records", CommitAsync, Library),
        .. Linear("records.delete", 170, "records", DeleteAsync, Library),
        .. Linear("records.contend", 14, "callers", ContendAsync, Library),
        .. Linear("records.large", 450, "lines", WriteLargeAsync, Library),
        .. Linear("records.release", 130, "lines", ReadAfterReleaseAsync, Library),
        .. Constant("indexes.find", 370, "records", FindAsync, Library),
        .. Constant("lists.page", 370, "records", ListPageAsync, Library),
        .. Constant("lists.count", 370, "records", CountAsync, Library),
        .. Linear("lists.partitions", 6, "partitions", ListPartitionsAsync, Library),
        .. Linear("migrations.index", 270, "records", MigrateAsync, Library),
    ];

    private static void DeclareIndexes(RecordBuilder<Member> record) => record.Index(s_email).Index(s_byClub);

    private static void Add(IRedisTransaction tx, int number)
        => tx.Set($"m{number}", new Member($"{number}@example.com", "chess", number));

    private static async Task AddPointAsync(IRedisTransaction tx, int number)
    {
        var member = await tx.GetAsync<Member>($"m{number}");
        tx.Set($"m{number}", member! with { Points = member.Points + 1 });
    }

    private static IEnumerable<Line> Lines(int count) => Enumerable.Range(0, count).Select(number => new Line($"sku-{number}", number));

    private static async Task StartWithMembersAsync(Scene scene)
    {
        await scene.StartAsync(redis => redis.Record<Member>(DeclareIndexes));
        await scene.FillAsync(Add);
    }

    private static async Task ChangeAsync(Scene scene)
    {
        await StartWithMembersAsync(scene);
        await scene.Meter.RepeatAsync(() => scene.Store.TransactAsync(tx => AddPointAsync(tx, scene.Size / 2)));
    }

    private static async Task CommitAsync(Scene scene)
    {
        await StartWithMembersAsync(scene);
        var numbers = Enumerable.Range(0, scene.Size);
        await scene.Meter.RepeatAsync(
            () => scene.Store.TransactAsync(tx => Task.WhenAll(numbers.Select(number => AddPointAsync(tx, number)))));
    }

    private static async Task DeleteAsync(Scene scene)
    {
        await StartWithMembersAsync(scene);
        await scene.Meter.RepeatAsync(async () =>
        {
            await scene.FillAsync((tx, number) => tx.Delete<Member>($"m{number}"));
            await scene.FillAsync(Add);
        });
    }

    private static async Task ContendAsync(Scene scene)
    {
        await StartWithMembersAsync(scene);
        var callers = Enumerable.Range(0, scene.Size);
        await scene.Meter.RepeatAsync(() => Task.WhenAll(callers.Select(_ => scene.Store.TransactAsync(tx => AddPointAsync(tx, 0)))));
    }

    private static async Task WriteLargeAsync(Scene scene)
    {
        await scene.StartAsync();
        await scene.Store.WriteAsync(tx => tx.Set("cart", new Cart([.. Lines(scene.Size)])));
        await scene.Meter.RepeatAsync(() => scene.Store.TransactAsync(async tx =>
        {
            var cart = await tx.GetAsync<Cart>("cart");
            tx.Set("cart", new Cart([.. cart!.Lines.Reverse()]));
        }));
    }

    // The stored set has another order than the one that is read, as if another process had written it.
    private static async Task ReadAfterReleaseAsync(Scene scene)
    {
        await scene.StartAsync(redis => redis.Record<EarlierBasket>(record => record.Name("basket")));
        await scene.Store.WriteAsync(tx => tx.Set("basket", new EarlierBasket([.. Lines(scene.Size)])));
        await scene.StartAsync(redis => redis.Record<Basket>(record => record.Name("basket")));
        await scene.Meter.RepeatAsync(async () =>
        {
            var basket = await scene.Store.GetAsync<Basket>("basket");
            Scene.Check(basket!.Lines.Count == scene.Size);
        });
    }

    private static async Task FindAsync(Scene scene)
    {
        await StartWithMembersAsync(scene);
        var email = $"{scene.Size / 2}@example.com";
        await scene.Meter.RepeatAsync(async () => Scene.Check(await scene.Store.FindAsync(s_email, email) is not null));
    }

    private static async Task ListPageAsync(Scene scene)
    {
        await StartWithMembersAsync(scene);
        var first = await scene.Store.Query(s_byClub, "chess").ToPageAsync(count: scene.Size / 4);
        await scene.Meter.RepeatAsync(async () =>
        {
            var page = await scene.Store.Query(s_byClub, "chess").ToPageAsync(count: 20, first.Next);
            Scene.Check(page.Items.Count == 20);
        });
    }

    private static async Task CountAsync(Scene scene)
    {
        await StartWithMembersAsync(scene);
        await scene.Meter.RepeatAsync(
            async () => Scene.Check(await scene.Store.Query(s_byClub, "chess").From(1).CountAsync() == scene.Size - 1));
    }

    private static async Task ListPartitionsAsync(Scene scene)
    {
        await scene.StartAsync(redis => redis.Partition("clubs", scene.Size).Record<Member>(record => record.Index(s_all)));
        await Scene.EachAsync(scene.Size * 25, number => scene.Store.WriteAsync(tx => Add(tx, number)));
        await scene.Meter.RepeatAsync(async () =>
        {
            var page = await scene.Store.Query(s_all).ToPageAsync(count: 20);
            Scene.Check(page.Items.Count == 20);
        });
    }

    private static async Task MigrateAsync(Scene scene)
    {
        await scene.StartAsync(redis => redis.Record<Member>(_ => { }));
        await scene.FillAsync(Add);
        await scene.StartAsync(redis => redis.Record<Member>(DeclareIndexes));
        await scene.Meter.OnceAsync(() => scene.Memory?.AdvanceAsync(TimeSpan.FromSeconds(5)) ?? RunMigrationAsync());
        Scene.Check(await scene.Store.Query(s_byClub, "chess").CountAsync() == scene.Size);

        // On Redis, the job of the migration would first wait 20 s for the reports of other instances.
        Task RunMigrationAsync()
        {
            var store = scene.Services.Deployment().Store;
            var migration = new Migration(store, store.Records.Find(typeof(Member))!, []);
            return migration.ContinueAsync(TimeSpan.FromMinutes(1), CancellationToken.None);
        }
    }

    [RedisName("member")]
    private sealed record Member(string Email, string Club, int Points);

    private sealed record Line(string Sku, int Quantity);

    [RedisName("cart")]
    private sealed record Cart(IReadOnlyList<Line> Lines);

    private sealed record EarlierBasket(HashSet<Line> Lines);

    private sealed record Basket(ImmutableHashSet<Line> Lines, string? Title = null);
}
