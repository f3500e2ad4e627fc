using System.Globalization;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Tests.Features.Releases.Support;

namespace AspireRedis.Coordination.Tests.Commits.Transactions;

/// <summary>Tests an input at each limit and one just past it, and data that an earlier release has stored without limits.</summary>
public abstract class InputLimitCases : TestHosts
{
    private const int MaxValue = 3 * 1024 * 1024;
    private const int MaxCommit = 8 * 1024 * 1024;

    private static readonly RecordIndex<Link, string> s_byUrl = new("url", link => link.Url);
    private static readonly UniqueIndex<Link, string> s_code = new("code", link => link.Code);
    private static readonly RedisTransactionOptions s_patient = new() { Timeout = TimeSpan.FromMinutes(1) };

    [Theory]
    [InlineData("record", MaxValue)]
    [InlineData("event", MaxValue)]
    [InlineData("appended event", MaxValue)]
    [InlineData("timer", MaxValue)]
    [InlineData("message", MaxValue)]
    [InlineData("headers", 65_536)]
    [InlineData("headers of a timer", 65_536)]
    [InlineData("event id", 4096)]
    [InlineData("timer key", 4096)]
    [InlineData("indexed value", 4096)]
    [InlineData("unique value", 4096)]
    [InlineData("id", 512)]
    public async Task Input_at_its_limit_is_accepted_and_one_more_byte_writes_nothing(string input, int limit)
    {
        await StartAsync(Declare);

        var refusal = await Assert.ThrowsAsync<ArgumentException>(() => CommitAsync(limit + 1));
        Assert.Contains(limit.ToString(CultureInfo.InvariantCulture), refusal.Message);
        Assert.Null(await BalanceAsync());

        await CommitAsync(limit);
        Assert.Equal(1, await BalanceAsync());

        Task CommitAsync(int bytes) => Store.TransactAsync(async tx =>
        {
            await CreditAsync(tx);
            await HandOverAsync(tx, input, bytes);
        }, s_patient);
    }

    [Fact]
    public async Task Publisher_and_channels_refuse_a_value_that_is_too_large()
    {
        await StartAsync();

        await Assert.ThrowsAsync<ArgumentException>(() => Events.PublishAsync(NoteOf(MaxValue + 1)));
        await Assert.ThrowsAsync<ArgumentException>(() => Get<IChannels>().BroadcastAsync(NoteOf(MaxValue + 1)));
        await Get<IChannels>().BroadcastAsync(NoteOf(MaxValue));
    }

    [Fact]
    public async Task Commit_counts_the_last_value_of_each_record_up_to_8_MB()
    {
        await StartAsync();
        var rest = MaxCommit - (2 * MaxValue) - (3 * "audited:{default}:a".Length);

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => WriteAsync(rest + 1));
        Assert.Contains($"at most {MaxCommit} bytes", refusal.Message);
        Assert.Null(await Store.GetAsync<Audited>("a"));

        await WriteAsync(rest);
        Assert.Equal(NoteOf(rest), await Store.GetAsync<Audited>("c"));

        Task WriteAsync(int bytes) => Store.WriteAsync(tx =>
        {
            tx.Set("a", NoteOf(MaxValue));
            tx.Set("a", NoteOf(MaxValue));
            tx.Set("b", NoteOf(MaxValue));
            tx.Set("c", NoteOf(bytes));
        }, s_patient);
    }

    [Fact]
    public async Task State_that_several_appends_grow_past_its_limit_is_refused()
    {
        await StartAsync(redis => redis.Record<Audited>(record => record
            .StartsWith<Credited>(_ => new Audited(""))
            .Fold<Credited>((_, _) => NoteOf(MaxValue + 1))));

        await Assert.ThrowsAsync<ArgumentException>(() => Store.TransactAsync(
            tx => Task.WhenAll(tx.AppendAsync<Audited>("a", new Credited("a")), tx.AppendAsync<Audited>("a", new Credited("a")))));

        Assert.Null(await Store.GetAsync<Audited>("a"));
    }

    [Fact]
    public async Task Each_first_event_counts_as_one_of_10000_changes()
    {
        await StartAsync(Declare);

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => WriteAsync(messages: 8000));
        Assert.Contains("at most 10000 changes", refusal.Message);
        Assert.Null(await Store.GetAsync<Tally>("0"));

        await WriteAsync(messages: 7999);
        Assert.NotNull(await Store.GetAsync<Tally>("2000"));

        Task WriteAsync(int messages) => Store.TransactAsync(async tx =>
        {
            await Task.WhenAll(Enumerable.Range(0, 2001).Select(number => tx.AppendAsync<Tally>($"{number}", new Audited(""))));
            Array.ForEach(new int[messages], _ => tx.Broadcast(new Audited("")));
        }, s_patient);
    }

    [Fact]
    public async Task Transaction_can_read_50000_different_records_and_no_more()
    {
        await StartAsync();

        var refusal = await Store.TransactAsync(async tx =>
        {
            await Task.WhenAll(Enumerable.Range(0, 50_000).Select(number => tx.GetAsync<Account>($"{number}")));
            await tx.GetAsync<Account>("0");
            return await Assert.ThrowsAsync<InvalidOperationException>(() => tx.GetAsync<Account>("another"));
        }, s_patient);

        Assert.Contains("at most 50000 records", refusal.Message);
    }

    [Fact]
    public async Task Longest_names_work_even_if_transactions_need_locks()
    {
        var name = new string('n', 480);
        await StartAsync(redis => DeclareNames(redis, name, name, name, new string('s', 480), name));

        await Task.WhenAll(Enumerable.Range(0, 10).Select(_ => CreditAsync(options: s_patient)));
        await Events.PublishAsync(new Credited("ann"));
        await Get<IChannels>().BroadcastAsync(new Audited(""));

        Assert.Equal(10, await BalanceAsync());
    }

    [Theory]
    [InlineData("a record")]
    [InlineData("an index")]
    [InlineData("an event")]
    [InlineData("a stream")]
    [InlineData("a channel")]
    public async Task Name_past_its_limit_is_refused(string kind)
    {
        var refusal = await Assert.ThrowsAsync<ArgumentException>(async () =>
        {
            await StartAsync(redis => DeclareNames(
                redis, NameOf("a record"), NameOf("an index"), NameOf("an event"), NameOf("a stream"), NameOf("a channel")));
            await Get<IChannels>().BroadcastAsync(new Audited(""));
        });

        Assert.Contains($"name of {kind} has 481 bytes, but can have at most 480", refusal.Message);

        string NameOf(string other) => new(other[^1], other == kind ? 481 : 1);
    }

    [Fact]
    public async Task Name_of_a_group_or_a_partition_past_its_limit_is_refused()
    {
        var name = new string('n', 481);

        var group = await Assert.ThrowsAsync<ArgumentException>(() => StartAsync(redis => redis.AddHandler<Credited, Counting>(name)));
        var partition = await Assert.ThrowsAsync<ArgumentException>(() => StartAsync(redis => redis.Partition(name, 2)));

        Assert.Contains("name of a group has 481 bytes", group.Message);
        Assert.Contains("name of a partition has 481 bytes", partition.Message);
    }

    [Fact]
    public async Task Record_that_is_already_too_large_can_grow_and_be_deleted()
    {
        await StartAsync();
        await StoreWithoutLimitsAsync("old", NoteOf(MaxValue + 1));

        await Store.WriteAsync(tx => tx.Set("old", NoteOf(MaxCommit + 1)), s_patient);
        Assert.Equal(NoteOf(MaxCommit + 1), await Store.GetAsync<Audited>("old"));

        await Store.WriteAsync(tx => tx.Delete<Audited>("old"), s_patient);
        await Assert.ThrowsAsync<ArgumentException>(() => Store.WriteAsync(tx => tx.Set("old", NoteOf(MaxValue + 1)), s_patient));
    }

    [Fact]
    public async Task Record_keeps_a_long_indexed_value_but_gets_no_other()
    {
        await StartAsync(Declare);
        var old = new Link(TextOf(5000), TextOf(5000));
        await StoreWithoutLimitsAsync("old", old);

        await Store.WriteAsync(tx => tx.Set("old", old with { Visits = 1 }));

        Assert.Equal(1, (await Store.FindAsync(s_code, old.Code))?.Value.Visits);
        Assert.Single((await Store.Query(s_byUrl, old.Url).ToPageAsync()).Items);
        await Assert.ThrowsAsync<ArgumentException>(() => Store.WriteAsync(tx => tx.Set("old", old with { Url = TextOf(5001) })));
    }

    [Fact]
    public async Task Long_value_stays_writable_when_a_release_begins_to_index_it()
    {
        await StartAsync();
        var old = new Link(TextOf(5000), "code");
        await Store.WriteAsync(tx => tx.Set("old", old));
        var upgraded = await StoreAsync(Declare);

        await upgraded.WriteAsync(tx => tx.Set("old", old with { Visits = 1 }));

        Assert.Equal(1, (await upgraded.GetAsync<Link>("old"))!.Visits);
    }

    [Fact]
    public async Task Handler_of_an_old_event_passes_on_its_id_and_headers()
    {
        OnEvent = (_, context, token) => context.CommitAsync(tx =>
        {
            tx.Publish(new Audited(""), context.Headers, $"{context.EventId}/audit");
            tx.Schedule(new Audited(""), TimeSpan.FromDays(1), context.EventId, context.Headers);
            return CreditAsync(tx);
        }, token);
        await StartHandlerAsync();
        var id = TextOf(5000);

        await Store.WriteAsync(tx =>
        {
            var transaction = (Transaction)tx;
            var type = transaction.Store.Events.Of(typeof(Credited));
            var fields = type.Encode(new Credited("ann"), id, DateTimeOffset.UtcNow, HeadersOf(100_000), span: null);
            fields[Array.FindIndex(fields, field => field == "accountId") + 1] = TextOf(MaxValue + 1);
            transaction.Add(new Change.Append(type.PartOf(null).Key, fields), type.Stream.Layout);
        });

        await SoonAsync(async () => Assert.Equal(1, await BalanceAsync()));
        await Store.WriteAsync(tx => tx.CancelScheduled<Audited>(id));
    }

    [Fact]
    public async Task Writes_of_the_library_have_no_limit_of_changes()
    {
        await StartAsync();

        await Store.WriteAsync(tx => Array.ForEach(new int[InputLimits.MaxChanges + 1], _ => ((Transaction)tx).Index("list", "a", 0)));
    }

    protected abstract Task SoonAsync(Func<Task> assertions);

    private static void Declare(RedisCoordinationBuilder redis) => redis
        .Record<Link>(record => record.Index(s_byUrl).Index(s_code))
        .Record<Tally>(record => record.StartsWith<Audited>(audited => new Tally(audited.Note.Length)));

    private static void DeclareNames(
        RedisCoordinationBuilder redis, string record, string index, string name, string stream, string channel)
        => redis
            .Record<Account>(account => account.Name(record).Index(new OrderedIndex<Account>(index)))
            .ConfigureEvent<Credited>(events => (events.Name, events.Stream) = (name, stream))
            .ConfigureChannel<Audited>(options => options.Name = channel);

    private static async Task HandOverAsync(IRedisTransaction tx, string input, int bytes)
    {
        var later = TimeSpan.FromDays(1);
        switch (input)
        {
            case "record":
                tx.Set("a", NoteOf(bytes));
                break;
            case "event":
                tx.Publish(NoteOf(bytes));
                break;
            case "appended event":
                await tx.AppendAsync<Tally>("a", NoteOf(bytes));
                break;
            case "timer":
                tx.Schedule(NoteOf(bytes), later);
                break;
            case "message":
                tx.Broadcast(NoteOf(bytes));
                break;
            case "headers":
                tx.Publish(new Audited(""), HeadersOf(bytes));
                break;
            case "headers of a timer":
                tx.Schedule(new Audited(""), later, headers: HeadersOf(bytes));
                break;
            case "event id":
                tx.Publish(new Audited(""), eventId: TextOf(bytes));
                break;
            case "timer key":
                tx.Schedule(new Audited(""), later, TextOf(bytes));
                break;
            case "indexed value":
                tx.Set("a", new Link(TextOf(bytes), "code"));
                break;
            case "unique value":
                tx.Set("a", new Link("url", TextOf(bytes)));
                break;
            default:
                tx.Set(TextOf(bytes), new Audited(""));
                break;
        }
    }

    /// <summary>Returns a text that has fewer characters than bytes, and that the name of an index must escape.</summary>
    private static string TextOf(int bytes) => "ä/%".PadRight(bytes - 1, 'x');

    private static Audited NoteOf(int jsonBytes) => new(new string('x', jsonBytes - """{"note":""}""".Length));

    private static Dictionary<string, string> HeadersOf(int bytes) => new() { ["a"] = "b", ["c"] = TextOf(bytes - 3) };

    private Task StoreWithoutLimitsAsync<T>(string id, T value)
        where T : class
        => Store.WriteAsync(tx =>
        {
            var transaction = (Transaction)tx;
            var type = transaction.Store.Records.Of<T>();
            transaction.Records.Write(new RecordWrite(type, id, type.Serialize(value)));
        }, s_patient);

    [RedisName("link")]
    private sealed record Link(string Url, string Code, int Visits = 0);

    [RedisName("tally")]
    private sealed record Tally(int Length);
}
