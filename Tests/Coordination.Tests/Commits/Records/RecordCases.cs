using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Commits.Records;

/// <summary>Tests the checks of record and event types, and changes to them.</summary>
public abstract class RecordCases : TestHosts
{
    private static readonly OrderedIndex<Account> s_all = new("all");
    private static readonly OrderedIndex<Renamed> s_allRenamed = new("all");

    [Fact]
    public async Task Old_code_keeps_a_record_property_that_it_does_not_know()
    {
        var old = await StoreAsync();
        var current = await StoreAsync<Freezable>();
        await old.WriteAsync(tx => tx.Set("bob", new Account(1)));
        await current.WriteAsync(tx => tx.Set("ann", new Freezable(100, IsFrozen: true)));

        await CreditAsync(old);
        Assert.Equal(new Freezable(101, IsFrozen: true), await current.GetAsync<Freezable>("ann"));
        await old.WriteAsync(tx => tx.Set("ann", new Account(long.MaxValue)));

        Assert.Equal(new Freezable(long.MaxValue, IsFrozen: true), await current.GetAsync<Freezable>("ann"));
        Assert.Equal(new Freezable(1), await current.GetAsync<Freezable>("bob"));
    }

    [Fact]
    public async Task Old_code_cannot_change_a_list_whose_items_have_properties_unknown_to_it()
    {
        var old = await StoreAsync<Basket<Account>>();
        var current = await StoreAsync<Basket<Freezable>>();
        await current.WriteAsync(tx => tx.Set("a", new Basket<Freezable>([new(1, IsFrozen: true)])));

        await old.WriteAsync(tx => tx.Set("a", new Basket<Account>([new(1)])));
        await Assert.ThrowsAsync<InvalidDataException>(() => old.WriteAsync(tx => tx.Set("a", new Basket<Account>([new(1), new(1)]))));

        Assert.Equal([new(1, IsFrozen: true)], (await current.GetAsync<Basket<Freezable>>("a"))!.Items);
    }

    [Fact]
    public async Task Old_code_cannot_copy_a_record_with_unknown_properties_but_can_delete_it()
    {
        var old = await StoreAsync();
        var current = await StoreAsync<Freezable>();
        await old.WriteAsync(tx => tx.Set("plain", new Account(1)));
        await current.WriteAsync(tx => tx.Set("ann", new Freezable(100, IsFrozen: true)));

        await MoveAsync("plain", "moved");
        await Assert.ThrowsAsync<InvalidDataException>(() => MoveAsync("ann", "bob"));
        Assert.Equal(new Freezable(100, IsFrozen: true), await current.GetAsync<Freezable>("ann"));

        await MoveAsync("ann", "ann");
        Assert.Equal(new Freezable(100), await current.GetAsync<Freezable>("ann"));

        Task MoveAsync(string from, string to) => old.TransactAsync(async tx =>
        {
            var account = await tx.GetAsync<Account>(from);
            tx.Delete<Account>(from);
            tx.Set(to, account!);
        });
    }

    [Fact]
    public async Task Reading_a_value_as_a_type_that_would_alter_it_throws()
    {
        await AssertUnreadableAsync<List<int>, HashSet<int>>([1, 1, 2]);
        await AssertUnreadableAsync<HashSet<Freezable>, HashSet<Account>>([new(1), new(1, IsFrozen: true)]);
        await AssertUnreadableAsync<DateTime, DateTimeOffset>(new(2020, 1, 1, 9, 0, 0, DateTimeKind.Unspecified));

        async Task AssertUnreadableAsync<TStored, TRead>(TStored value)
        {
            var id = Guid.NewGuid().ToString();
            var writer = await StoreAsync(redis => redis.Record<Box<TStored>>(record => record.Name(id)));
            var reader = await StoreAsync(redis => redis.Record<Box<TRead>>(record => record.Name(id)));
            await writer.WriteAsync(tx => tx.Set(id, new Box<TStored>(value)));

            await Assert.ThrowsAsync<InvalidDataException>(() => reader.GetAsync<Box<TRead>>(id));
        }
    }

    [Fact]
    public async Task Schema_upgrade_of_an_indexed_type_must_declare_that_it_keeps_the_indexes()
    {
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(async () =>
        {
            var store = await StoreAsync<Renamed>(
                record => record.Version(2).Upcast<Account>(1, old => new(old.Balance)).Index(s_allRenamed));
            await store.GetAsync<Renamed>("ann");
        });

        Assert.Contains("keepsIndexes", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Schema_upgrade_that_changes_an_indexed_value_requires_a_new_index()
    {
        var balance = new UniqueIndex<Renamed, long>("balance", account => account.Amount);
        var cents = new UniqueIndex<Renamed, long>("cents", account => account.Amount);
        var old = await StoreAsync<Account>(record => record.Index(new UniqueIndex<Account, long>("balance", account => account.Balance)));
        await old.WriteAsync(tx => tx.Set("ann", new Account(1)));
        var same = await StoreAsync<Renamed>(record => DeclareUpcast(record.Index(balance)));
        var wrong = await StoreAsync<Renamed>(record => InCents(record).Index(balance));
        var right = await StoreAsync<Renamed>(record => InCents(record).RemoveIndex("balance").Index(cents));

        Assert.Equal("ann", (await same.FindAsync(balance, 1L))?.Key);
        await Assert.ThrowsAsync<InvalidDataException>(() => wrong.GetAsync<Renamed>("ann"));
        await Assert.ThrowsAsync<InvalidOperationException>(() => right.FindAsync(cents, 100L));

        await right.MigrateAsync<Renamed>();
        Assert.Equal("ann", (await right.FindAsync(cents, 100L))?.Key);

        static RecordBuilder<Renamed> InCents(RecordBuilder<Renamed> record)
            => record.Version(2).Upcast<Account>(1, old => new(old.Balance * 100), keepsIndexes: true);
    }

    [Fact]
    public async Task Value_that_would_not_survive_serialization_is_rejected()
    {
        await AssertRejectedAsync(new Dictionary<string, int>(StringComparer.OrdinalIgnoreCase), "comparer");
        await AssertRejectedAsync<ISet<string>>(new HashSet<string>(StringComparer.OrdinalIgnoreCase), "comparer");
        await AssertRejectedAsync(new SortedSet<string>(StringComparer.Ordinal), "comparer");
        await AssertRejectedAsync(ImmutableDictionary.Create<string, int>(StringComparer.OrdinalIgnoreCase), "comparer");
        await AssertRejectedAsync<IReadOnlyDictionary<string, int>>(
            new Dictionary<string, int>(StringComparer.OrdinalIgnoreCase).AsReadOnly(), "comparer");
        await AssertRejectedAsync<List<string>>(new TagList(), nameof(TagList));
        await AssertRejectedAsync("ab😀"[..3], "surrogate");
        await AssertRejectedAsync(new Dictionary<string, int> { ["😀"[1..]] = 1 }, "surrogate");
        await AssertRejectedAsync(new Doctor("Who"), "Constructors and setters");

        async Task AssertRejectedAsync<T>(T value, string reason)
        {
            var store = await StoreAsync(redis => redis
                .Record<Box<T>>(record => record.Name("box"))
                .ConfigureEvent<Box<T>>(options => options.Name = "box"));
            var box = new Box<T>(value);

            var asRecord = await Assert.ThrowsAsync<InvalidOperationException>(() => store.WriteAsync(tx => tx.Set("a", box)));
            var asEvent = await Assert.ThrowsAsync<InvalidOperationException>(() => store.WriteAsync(tx => tx.Publish(box)));

            Assert.Contains(reason, asRecord.Message, StringComparison.Ordinal);
            Assert.Contains(reason, asEvent.Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Class_that_derives_from_a_stack_is_rejected()
    {
        await StartAsync();
        var editor = new Editor(new UndoStack());

        var exception = await Assert.ThrowsAsync<InvalidOperationException>(() => Store.WriteAsync(tx => tx.Set("a", editor)));

        Assert.Contains("reverse order", exception.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Record_name_with_the_prefix_of_jobs_is_rejected()
    {
        await StartAsync();

        var exception = await Assert.ThrowsAsync<InvalidOperationException>(
            () => Store.WriteAsync(tx => tx.Set("a", new RecurringJobNote("text"))));

        Assert.Contains("reserved", exception.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Later_value_that_its_constructor_would_reject_is_not_stored()
    {
        await StartAsync();
        var valid = new Stock(1);
        await Store.WriteAsync(tx => tx.Set("a", valid));

        await Assert.ThrowsAsync<InvalidOperationException>(() => Store.WriteAsync(tx => tx.Set("a", valid with { Count = -1 })));

        Assert.Equal(valid, await Store.GetAsync<Stock>("a"));
    }

    [Fact]
    public async Task Dictionary_keys_keep_their_case_despite_a_naming_policy()
    {
        var store = await StoreAsync(redis => redis
            .Configure(options => options.SerializerOptions.DictionaryKeyPolicy = JsonNamingPolicy.CamelCase));

        await store.WriteAsync(tx => tx.Set("a", new Scores(new() { ["Ann"] = 1 })));

        Assert.Equal(["Ann"], (await store.GetAsync<Scores>("a"))!.ByName.Keys);
    }

    [Fact]
    public async Task Ordinary_collections_and_overridden_properties_survive_a_round_trip()
    {
        await StartAsync();
        var stored = new Ordinary(
            ["😀"],
            new HashSet<int> { 1 },
            new(StringComparer.Ordinal) { ["Ann"] = 1 },
            new() { ["Ann"] = 2 },
            ["b", "a"],
            new() { Count = 3 });

        await Store.WriteAsync(tx => tx.Set("a", stored));

        var restored = await Store.GetAsync<Ordinary>("a");
        Assert.Equivalent(stored, restored, strict: true);
        Assert.Equal(2, restored!.IgnoringCase["ANN"]);
    }

    [Fact]
    public void Lock_name_of_a_record_does_not_reveal_the_record_id()
    {
        var name = RecordType.LockOf("member:{default}:ann@example.com");

        Assert.Matches("^lock:member:{default}:[0-9a-f]{24}:record$", name);
        Assert.NotEqual(name, RecordType.LockOf("member:{default}:bob@example.com"));
    }

    [Fact]
    public async Task HashSet_property_is_readable_regardless_of_its_stored_order()
    {
        var old = await StoreAsync<Basket<int>>();
        await old.WriteAsync(tx => tx.Set("a", new Basket<int>([3, 1, 2])));
        ReleaseCheckOnlyWarns = true;
        var current = await StoreAsync<Sorted>();

        Assert.Equal([1, 2, 3], (await current.GetAsync<Sorted>("a"))!.Items);
    }

    [Fact]
    public async Task Renamed_property_is_rejected_without_a_schema_upgrade_even_with_a_default()
    {
        var old = await StoreAsync();
        await old.WriteAsync(tx => tx.Set("ann", new Account(100)));
        ReleaseCheckOnlyWarns = true;
        var renamed = await StoreAsync<Renamed>();

        var refusal = await Assert.ThrowsAsync<InvalidDataException>(() => renamed.GetAsync<Renamed>("ann"));
        await Assert.ThrowsAsync<InvalidDataException>(() => renamed.WriteAsync(tx => tx.Set("ann", new Renamed(1))));

        Assert.Contains("'balance'", refusal.Message, StringComparison.Ordinal);
        Assert.Equal(100, await BalanceAsync());
    }

    [Fact]
    public async Task Old_record_is_upgraded_on_read_and_old_code_cannot_overwrite_the_new_version()
    {
        var old = await StoreAsync();
        await old.WriteAsync(tx => tx.Set("ann", new Account(100)));
        var current = await StoreAsync<Renamed>(DeclareUpcast);

        await current.TransactAsync(async tx => tx.Set("ann", new Renamed((await tx.GetAsync<Renamed>("ann"))!.Amount + 1)));

        await Assert.ThrowsAsync<InvalidDataException>(() => old.GetAsync<Account>("ann"));
        await Assert.ThrowsAsync<InvalidDataException>(() => old.WriteAsync(tx => tx.Set("ann", new Account(5))));
        Assert.Equal(new Renamed(101), await current.GetAsync<Renamed>("ann"));
    }

    [Fact]
    public async Task Background_migration_upgrades_old_records_and_keeps_their_expiry()
    {
        var old = await StartAsync();
        var ids = Enumerable.Range(0, 250).Select(i => $"{i}").ToList();
        await Store.WriteAsync(tx => ids.ForEach(id => tx.Set(id, new Account(7), TimeSpan.FromDays(1))));
        await old.StopAsync();

        var current = await StartAsync(redis => redis.Record<Renamed>(record => DeclareUpcast(record.Name("account"))));
        await current.Services.SkipWaitForReportsAsync();

        await SoonAsync(async () => Assert.Empty(await current.Services.GetRequiredService<IRecordMigrations>().ListAsync()));
        var withoutUpcast = await StoreAsync<Renamed>(record => record.Version(2));
        await Assert.AllAsync(ids, async id => Assert.Equal(new Renamed(7), await withoutUpcast.GetAsync<Renamed>(id)));
        Assert.NotNull(await Get<DeploymentRoot>().Backend.Storage.TimeToLiveAsync("account:{default}:0"));
        await SoonAsync(async () => Assert.Null(await current.Services.Deployment().Jobs.GetAsync("migrate-account", "all")));
    }

    [Fact]
    public async Task Unreadable_record_fails_a_list_unless_it_is_skipped_or_replaced()
    {
        var old = await StoreAsync<Account>(record => record.Index(s_all));
        var current = await StoreAsync<Renamed>(record => DeclareUpcast(record.Index(s_allRenamed)));
        await old.WriteAsync(tx => tx.Set("ann", new Account(1)));
        await current.WriteAsync(tx => tx.Set("bob", new Renamed(2)));

        var failure = await Assert.ThrowsAsync<InvalidDataException>(() => old.Query(s_all).ToPageAsync());
        var page = await old.Query(s_all).SkipUnreadable().ToPageAsync();

        Assert.Matches("bob.*Upgrade this instance.*SkipUnreadable", failure.Message);
        Assert.Equal([new("ann", new Account(1))], page.Items);
        Assert.Equal(["bob"], page.UnreadableIds);
        await old.WriteAsync(tx =>
        {
            tx.Delete<Account>("bob");
            tx.Set("bob", new Account(3));
        });
        Assert.Equal(2, (await old.Query(s_all).ToPageAsync()).Items.Count);
    }

    [Fact]
    public async Task Index_is_not_built_while_a_record_is_unreadable()
    {
        var other = await StoreAsync<Renamed>();
        await other.WriteAsync(tx => tx.Set("bob", new Renamed(2)));
        ReleaseCheckOnlyWarns = true;
        var indexed = await StoreAsync<Account>(record => record.Index(s_all));

        Assert.Equal(["bob"], await indexed.MigrateAsync<Account>());
        await Assert.ThrowsAsync<InvalidOperationException>(() => indexed.Query(s_all).ToPageAsync());

        await indexed.WriteAsync(tx => tx.Delete<Account>("bob"));
        await indexed.MigrateAsync<Account>();
        Assert.Empty((await indexed.Query(s_all).ToPageAsync()).Items);
    }

    [Fact]
    public async Task Type_that_would_lose_data_is_rejected_with_the_name_of_the_property()
    {
        await StartAsync();

        await AssertRefusedAsync(new GetOnlyList(), "Items");
        await AssertRefusedAsync(new PrivateSetter(), "Total");
        await AssertRefusedAsync(new Untyped(1), "Value");
        await AssertRefusedAsync(new Nested([]), "Items");
        await AssertRefusedAsync(new NestedHiding(new()), "Count");

        async Task AssertRefusedAsync<T>(T value, string property)
            where T : class
        {
            var asRecord = await Assert.ThrowsAsync<InvalidOperationException>(() => Store.WriteAsync(tx => tx.Set("a", value)));
            var asEvent = await Assert.ThrowsAsync<InvalidOperationException>(() => Events.PublishAsync(value));
            Assert.Contains($".{property}.", asRecord.Message, StringComparison.Ordinal);
            Assert.Contains($".{property}.", asEvent.Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Derived_record_and_event_use_the_key_and_stream_of_their_base()
    {
        var handled = new ConcurrentQueue<Payment>();
        await StartAsync(redis => redis.AddHandler<Payment, Collector<Payment>>("books").Services.AddSingleton(handled));
        await Store.WriteAsync(tx => tx.Set<Payment>("7", new CardPayment(10, IsCaptured: false)));

        await Store.TransactAsync(async tx =>
        {
            if (await tx.GetAsync<Payment>("7") is CardPayment card)
            {
                tx.Set("7", card with { IsCaptured = true });
                tx.Publish(card);
            }
        });

        Assert.Equal(new CardPayment(10, IsCaptured: true), await Store.GetAsync<Payment>("7"));
        await SoonAsync(async () => Assert.Equal([new CardPayment(10, IsCaptured: false)], handled));
    }

    [Fact]
    public async Task Base_class_that_does_not_list_its_derived_types_is_rejected()
    {
        await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync(redis => redis.AddHandler<Shape, Collector<Shape>>("g")));
        await StartAsync();

        await Assert.ThrowsAsync<InvalidOperationException>(() => Store.WriteAsync(tx => tx.Set<Note>("a", new SignedNote("text", "ann"))));
    }

    [Fact]
    public async Task Two_classes_may_share_a_stored_type_name_only_if_it_is_declared_explicitly()
    {
        var billing = await StoreAsync();
        var shipping = await StoreAsync(redis => redis.Configure(options => options.ApplicationName = "Shipping"));
        await billing.WriteAsync(tx => tx.Set("42", new Account(500)));

        await Assert.ThrowsAsync<InvalidOperationException>(() => shipping.WriteAsync(tx => tx.Set("42", new Shipping.Account("Main St"))));
        await Assert.ThrowsAsync<InvalidDataException>(() => shipping.GetAsync<Shipping.Account>("42"));
        await Assert.ThrowsAsync<InvalidOperationException>(() => billing.GetAsync<Shipping.Account>("42"));

        var sharing = await StoreAsync<Freezable>();
        Assert.Equal(new Freezable(500), await sharing.GetAsync<Freezable>("42"));
    }

    protected abstract Task SoonAsync(Func<Task> assertions);

    private static void DeclareUpcast(RecordBuilder<Renamed> record)
        => record.Version(2).Upcast<Account>(1, old => new(old.Balance), keepsIndexes: true);

    /// <summary>Starts an instance in which a class takes the place of <see cref="Account"/>.</summary>
    private Task<IRedisStore> StoreAsync<T>(Action<RecordBuilder<T>>? configure = null)
        where T : class
        => StoreAsync(redis => redis.Record<T>(record => record.Name("account")).Record<T>(configure ?? (_ => { })));

    [RedisName("freezable")]
    public sealed record Freezable(long Balance, bool IsFrozen = false);

    public sealed record Renamed(long Amount = 0);

    public sealed record Basket<T>(List<T> Items);

    public sealed class UndoStack : Stack<string>;

    [RedisName("editor")]
    public sealed record Editor(UndoStack Undo);

    [RedisName("recurring-job-note")]
    public sealed record RecurringJobNote(string Text);

    public sealed record Box<T>(T Value);

    [RedisName("scores")]
    public sealed record Scores(Dictionary<string, int> ByName);

    [RedisName("stock")]
    public sealed record Stock(int Count)
    {
        public int Count { get; init; } = Count >= 0 ? Count : throw new ArgumentOutOfRangeException(nameof(Count));
    }

    [RedisName("ordinary")]
    public sealed record Ordinary(
        IReadOnlyList<string> Texts,
        IEnumerable<int> Numbers,
        Dictionary<string, int> Ordinal,
        IgnoringCase IgnoringCase,
        ImmutableHashSet<string> Unordered,
        Overriding Overriding);

    public sealed class IgnoringCase() : Dictionary<string, int>(StringComparer.OrdinalIgnoreCase);

    public sealed class TagList : List<string>
    {
        public string Owner { get; set; } = "ann";
    }

    public sealed class Doctor(string name)
    {
        public string Name { get; } = $"Dr. {name}";
    }

    public class Counted
    {
        public virtual int Count { get; set; }
    }

    public sealed class Overriding : Counted
    {
        public override int Count { get; set; }
    }

    public sealed class Hiding : Counted
    {
        public new string Count { get; set; } = "";
    }

    [RedisName("nested-hiding")]
    public sealed record NestedHiding(Hiding Value);

    [RedisName("sorted")]
    public sealed record Sorted(SortedSet<int> Items);

    [RedisName("untyped")]
    public sealed record Untyped(object Value);

    [RedisName("nested")]
    public sealed record Nested(Dictionary<string, GetOnlyList> Lists);

    [RedisName("get-only-list")]
    public sealed class GetOnlyList
    {
        public List<string> Items { get; } = [];
    }

    [RedisName("private-setter")]
    public sealed class PrivateSetter
    {
        public decimal Total { get; private set; } = 1;
    }

    [RedisName("payment")]
    [JsonDerivedType(typeof(CardPayment), "card")]
    public abstract record Payment(decimal Amount);

    public sealed record CardPayment(decimal Amount, bool IsCaptured) : Payment(Amount);

    [RedisName("shape")]
    public abstract record Shape;

    [RedisName("note")]
    public record Note(string Text);

    [RedisName("signed-note")]
    public sealed record SignedNote(string Text, string Author) : Note(Text);

    public sealed class Collector<T>(ConcurrentQueue<T> handled) : IEventHandler<T>
        where T : class
    {
        public Task HandleAsync(T message, EventContext context, CancellationToken cancellationToken)
        {
            handled.Enqueue(message);
            return Task.CompletedTask;
        }
    }

    public static class Shipping
    {
        [RedisName("account")]
        public sealed record Account(string Address);
    }
}
