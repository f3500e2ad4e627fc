using AspireRedis.Coordination.Queue;
using AspireRedis.Harness;
using AspireRedis.Pages.Tests.Support;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

/// <summary>Tests that each read of many events ends after a number of bytes, and that later reads return the rest.</summary>
[Trait("Speed", "Fast")]
public sealed class ReadSizeTests(RedisFixture redis) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    private const int Megabyte = 1024 * 1024;

    private readonly TestTopic<Said> _topic = new($"{{sized-{Guid.NewGuid():N}}}");
    private TestClient _client = null!;

    public async ValueTask InitializeAsync()
    {
        _client = await TestClient.ConnectAsync(redis.ConnectionString);
        await _client.Groups.CreateAsync(_topic.Name, "g", StartPosition.Beginning);
    }

    public async ValueTask DisposeAsync()
    {
        await _client.Database.KeyDeleteAsync([_topic.Key, StreamKeys.DeadLettersOf(_topic.Key)]);
        await _client.DisposeAsync();
    }

    [Fact]
    public async Task Large_entries_behind_a_small_one_are_handed_out_one_at_a_time()
    {
        string[] ids = [.. await AppendAsync(count: 1, size: 10), .. await AppendAsync(count: 3, size: 3 * Megabyte)];
        var queue = CreateQueue();

        List<string> handedOut = [];
        for (var call = 0; call <= ids.Length; call++)
        {
            var reply = await queue.ExchangeAsync(new ExchangeRequest(0, [], 8, 8, null, false), default);
            var received = reply.Runs.SelectMany(run => run.Events).Select(queued => queued.Id).ToList();
            Assert.InRange(received.Count(id => id != ids[0]), 0, 1);
            handedOut.AddRange(received);
        }

        Assert.Equal(ids, handedOut);
    }

    [Fact]
    public async Task Heartbeat_adopts_only_a_few_large_entries_of_another_program()
    {
        var ids = await AppendAsync(count: 6, size: Megabyte);
        await _client.Database.StreamReadGroupAsync(_topic.Key, "g", "other", ">");
        await _client.Database.ExecuteAsync("XCLAIM", [_topic.Key, "g", "other", 0, .. ids, "IDLE", 3_600_000, "JUSTID"]);
        var queue = CreateQueue();

        List<int> left = [];
        for (var call = 0; call < 6; call++)
        {
            await queue.ExchangeAsync(new ExchangeRequest(0, [], 0, 8, [], false), default);
            var pending = await _client.Database.StreamPendingMessagesAsync(_topic.Key, "g", 10, "other");
            left.Add(pending.Length);
        }

        Assert.Equal(4, left[0]);
        Assert.Equal(0, left[^1]);
    }

    [Fact]
    public async Task List_of_pending_events_loads_large_ones_one_at_a_time()
    {
        var ids = await AppendAsync(count: 3, size: Megabyte);
        await _client.Database.StreamReadGroupAsync(_topic.Key, "g", "other", ">");
        var query = new EventQuery(_topic.Name, "g", EventState.Pending, Cursor: null) { IsWhole = true };

        var first = await new UnfinishedEvents(new RedisGroup(_client.Deployment, _topic.Part, "g")).ReadAsync(query, "-", default);
        var all = await new EventBrowser(_client.Deployment, _topic.Types).ReadAsync(query, default).ToListAsync();

        Assert.Equal(ids[0], Assert.Single(first).Position);
        Assert.Equal(ids, all.Select(row => row.Event!.Id));
    }

    [Theory]
    [InlineData(20, Megabyte, 16)]
    [InlineData(2, 17 * Megabyte, 1)]
    public async Task Page_of_large_dead_letters_ends_early_but_is_never_empty(int count, int size, int firstPage)
    {
        for (var i = 0; i < count; i++)
        {
            await AddDeadLetterAsync("g", size);
        }

        var first = await _client.DeadLetters.ListAsync(_topic.Name);
        var second = await _client.DeadLetters.ListAsync(_topic.Name, cursor: first.Next);

        Assert.Equal(firstPage, first.Items.Count);
        Assert.Equal(count, first.Items.Concat(second.Items).DistinctBy(letter => letter.Id).Count());
    }

    [Fact]
    public async Task One_scan_counts_the_dead_letters_of_each_group()
    {
        await AddDeadLetterAsync("a", size: 1);
        await AddDeadLetterAsync("b", size: 1);
        await AddDeadLetterAsync("a", size: 1);

        var (counts, hasMore) = await ((DeadLetterStore)_client.DeadLetters).CountByGroupAsync(_topic.Name, default);

        Assert.Equal(new Dictionary<string, int> { ["a"] = 2, ["b"] = 1 }, counts);
        Assert.False(hasMore);
    }

    [Fact]
    public async Task Search_of_the_page_counts_the_bytes_of_events_that_do_not_match()
    {
        await using var page = await PageHost.StartAsync(redis.ConnectionString);
        await page.Get<IConsumerGroups>().PauseAsync(PageHost.Mails, "mailers");
        for (var i = 0; i < 20; i++)
        {
            await page.Publisher.PublishAsync(new MailRequested("order-1", new string('x', 500_000)));
        }

        await page.Publisher.PublishAsync(new MailRequested("order-1", "needle"));
        const string Story = $"events?stream={PageHost.Mails}&group=mailers&state=waiting&id=needle";

        var first = await page.QueryAsync(Story);

        Assert.Equal(16, first.GetProperty("examined").GetInt32());
        Assert.Single(await page.ListAsync(Story));
    }

    // Another program may append entries of any size.
    private async Task<string[]> AppendAsync(int count, int size)
    {
        var ids = new string[count];
        for (var i = 0; i < count; i++)
        {
            NameValueEntry[] fields = [.. _topic.Encode(new Said("", i), $"{Guid.NewGuid()}"), new("padding", new byte[size])];
            ids[i] = (await _client.Database.StreamAddAsync(_topic.Key, fields))!;
        }

        return ids;
    }

    private Task<RedisValue> AddDeadLetterAsync(string group, int size)
    {
        NameValueEntry[] fields =
        [
            new("dead_group", group),
            new("dead_entry_id", "1-0"),
            new("dead_reason", "No."),
            new("dead_deliveries", 1),
            new("dead_at_ms", 1),
            new("dead_trace_id", ""),
            new("dead_stack_trace", ""),
            new("text", new string('x', size)),
        ];
        return _client.Database.StreamAddAsync(StreamKeys.DeadLettersOf(_topic.Key), fields);
    }

    private RedisQueue CreateQueue()
    {
        var options = new ConsumerGroupOptions { Group = "g" };
        var scopes = new ServiceCollection().BuildServiceProvider().GetRequiredService<IServiceScopeFactory>();
        var routes = new EventRoutes([new EventHandlerRoute<Said, RunningGroup<Said>>(_topic.Type, scopes)], options);
        var group = new GroupContext(_topic.Type.Stream, routes, options, _client.MarksOf(_topic), _client.Clock, NullLogger.Instance);
        return new RedisQueue(group, _client.Deployment, _client.Writer, _client.Defaults, _client.Limiters);
    }
}
