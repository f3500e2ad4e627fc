using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Puppet.Holding;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Measures the memory that a group needs besides its events, and compares it with the guide's plan.</summary>
public sealed class BookkeepingTests(ITestOutputHelper output)
{
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(3);
    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);

    [Fact]
    public async Task Small_events_that_all_fail_need_at_most_the_memory_in_the_guide()
    {
        const int Count = 100_000;
        await using var servers = await StartServerAsync();
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        var topic = Numbered.Topic("{failing}");
        var failure = await RefuseConnectionAsync();
        var empty = await UsedMemoryAsync(client);

        // As in production, each event carries a trace context. Otherwise, its size would depend on the listeners of other tests.
        using (var request = new Activity("request"))
        {
            request.Start();
            await AppendAsync(client, topic, Count);
        }

        var published = await UsedMemoryAsync(client);

        var options = new ConsumerGroupOptions { Group = "g", RetryDelay = s_hour, MaxRetryDelay = s_hour, MaxConcurrency = 64 };
        await using var group = new RunningGroup<Numbered>(client, topic, options, (_, _) => Task.FromException(failure.Copy()));
        var attempts = StreamKeys.AttemptsOf(topic.Key, "g");
        await Eventually.TrueAsync(async () => await client.Database.HashLengthAsync(attempts) == Count, "all have failed", s_bound);

        AssertPlanned("a small event in its stream", (published - empty) / Count);
        AssertPlanned("the same event while it waits for a retry", (await UsedMemoryAsync(client) - empty) / Count);
        Assert.Contains("Connection refused", (await PendingAsync(client, topic))[^1].Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Different_messages_are_bounded_and_end_with_their_events()
    {
        const int Count = 300;
        await using var servers = await StartServerAsync();
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        var topic = Numbered.Topic("{different}");
        await AppendAsync(client, topic, Count);
        var isDown = true;
        var options = new ConsumerGroupOptions { Group = "g", RetryDelay = s_hour, MaxRetryDelay = s_hour };
        await using var group = new RunningGroup<Numbered>(
            client, topic, options, (delivered, _) => isDown ? throw new IOException($"No answer for {delivered.Value.Number}") : Task.CompletedTask);
        await group.RetryScheduledAsync(Count);

        var pending = await PendingAsync(client, topic, Count);
        var withMessage = pending.Where(stored => stored.Error!.Contains("No answer", StringComparison.Ordinal)).ToList();
        Assert.Equal(50, withMessage.Count);
        Assert.All(withMessage, stored => Assert.EndsWith($" {stored.Fields["number"]}", stored.Error, StringComparison.Ordinal));
        Assert.All(pending, stored => Assert.StartsWith("System.IO.IOException", stored.Error, StringComparison.Ordinal));

        isDown = false;
        var browser = new EventBrowser(client.Deployment, topic.Types);
        await Task.WhenAll(pending.Select(stored => browser.RetryAsync(topic.Part, "g", stored.Id, default)));
        await group.AcknowledgedAsync(Count);
        Assert.Empty((RedisKey[])(await client.Database.ExecuteAsync("KEYS", "*:queue:*"))!);
    }

    [Fact]
    public async Task Many_dead_letters_keep_their_reasons_but_only_some_stack_traces()
    {
        const int Count = 5_000;
        await using var servers = await StartServerAsync();
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        var topic = Numbered.Topic("{dying}");
        var failure = await RefuseConnectionAsync();
        await AppendAsync(client, topic, Count);

        var options = new ConsumerGroupOptions { Group = "g", MaxDeliveries = 1 };
        await using var group = new RunningGroup<Numbered>(client, topic, options, (_, _) => Task.FromException(failure.Copy()));
        var key = StreamKeys.DeadLettersOf(topic.Key);
        await Eventually.TrueAsync(async () => await client.Database.StreamLengthAsync(key) == Count, "all are dead letters", s_bound);

        var letters = Array.ConvertAll(await client.Database.StreamRangeAsync(key), entry => entry.Fields());
        Assert.All(letters, letter => Assert.Contains("Connection refused", letter["dead_reason"], StringComparison.Ordinal));
        Assert.InRange(letters.Count(letter => letter["dead_stack_trace"].Contains("ConnectToTcpHostAsync", StringComparison.Ordinal)), 101, 104);
        AssertPlanned("its dead letter, in addition", (long)await client.Database.ExecuteAsync("MEMORY", "USAGE", key, "SAMPLES", 0) / Count);
        Assert.Empty((RedisKey[])(await client.Database.ExecuteAsync("KEYS", "*:queue:*"))!);
    }

    [Fact]
    public async Task Full_Redis_drains_within_its_reserve_and_keeps_the_marks()
    {
        const long MaxMemory = 8 << 20;
        // In Redis 7.0, a mark takes 48 bytes, plus up to 24 bytes in the hash tables of a set that is being resized.
        const long MaxBytesPerMark = 72;
        const long ScriptsAndBuffers = 1 << 20;
        await using var servers = await StartServerAsync($"maxmemory {MaxMemory}");
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        var topic = Numbered.Topic("{full}");
        await client.Groups.CreateAsync(topic.Name, "g", StartPosition.Beginning);
        await client.PublishAsync(topic, new Numbered(-1), eventId: "first");
        await Assert.ThrowsAsync<TransactionRejectedException>(() => AppendAsync(client, topic, 1_000_000));
        var count = await client.LengthAsync(topic);
        var full = await UsedMemoryAsync(client);

        var applied = 0;
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g", MaxConcurrency = 64 }, CommitAsync);
        await Eventually.TrueAsync(() => applied == count, "all events are handled", s_bound);
        await group.AcknowledgedAsync((int)count);

        AssertPlanned("the note that a group has handled it", (await UsedMemoryAsync(client) - full) / count);
        var usedReserve = (await InfoAsync(client)).Number("used_memory_peak") - MaxMemory;
        Assert.InRange(usedReserve, 0, (count * MaxBytesPerMark) + ScriptsAndBuffers);
        Assert.True(usedReserve <= MaxMemory, "The guide reserves half of the machine's memory.");
        await client.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", 0);
        await client.PublishAsync(topic, new Numbered(-1), eventId: "first");
        await group.AcknowledgedAsync((int)count + 1);
        Assert.Equal(count, applied);

        async Task CommitAsync(Delivered<Numbered> delivered, CancellationToken cancellationToken)
        {
            var isNew = await delivered.Context.CommitAsync(_ => { }, cancellationToken);
            Interlocked.Add(ref applied, isNew ? 1 : 0);
        }
    }

    [Fact]
    public async Task Full_Redis_grants_leases_only_to_handlers()
    {
        await using var servers = await StartServerAsync("maxmemory 100mb");
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        var leases = client.Leases;
        var topic = Numbered.Topic("{full}");
        await client.Groups.CreateAsync(topic.Name, "g", StartPosition.Beginning);
        await client.PublishAsync(topic, new Numbered(1));
        await client.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", 1);

        await Assert.ThrowsAsync<RedisServerException>(() => leases.AcquireAsync("lock:stock"));
        await using var group = new RunningGroup<Numbered>(client, topic, new() { Group = "g" }, HandleAsync);

        await group.AcknowledgedAsync(1);

        async Task HandleAsync(Delivered<Numbered> delivered, CancellationToken cancellationToken)
        {
            await using var lease = await leases.AcquireAsync("lock:stock", cancellationToken: cancellationToken);
            await delivered.Context.CommitAsync(_ => { }, cancellationToken);
        }
    }

    [Fact]
    public async Task Full_Redis_becomes_writable_after_the_retention_and_the_deduplication_period()
    {
        await using var servers = await StartServerAsync("maxmemory 3mb");
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var publisher = await TestHost.StartAsync(servers.ConnectionString, redis => TestHost.AcceptDataLoss(redis)
            .ConfigureEvent<Numbered>(events => events.RetentionPeriod = TimeSpan.FromSeconds(1))
            .Services.AddSingleton<TimeProvider>(clock));
        await using (await StartWorkerAsync())
        {
            await Eventually.TrueAsync(async () => await DescribeAsync() is not null, "the group exists");
        }

        await Assert.ThrowsAsync<TransactionRejectedException>(async () =>
        {
            while (true)
            {
                await publisher.Store.WriteAsync(tx => Enumerable.Range(0, 100).ToList().ForEach(n => tx.Publish(new Numbered(n))));
            }
        });
        await using var worker = await StartWorkerAsync();

        await Eventually.TrueAsync(async () => await DescribeAsync() is { Lag: 0, Pending: 0 }, "the backlog is gone", s_bound);
        await Eventually.HoldsAsync(async () =>
        {
            clock.Advance(TimeSpan.FromMinutes(1));
            Assert.Empty((RedisKey[])(await publisher.Database.ExecuteAsync("KEYS", "handled:*"))!);
            await publisher.Events.PublishAsync(new Numbered(0));
        }, "the marks are gone, and Redis accepts an event");

        Task<TestHost> StartWorkerAsync() => TestHost.StartAsync(
            servers.ConnectionString,
            redis => TestHost.AcceptDataLoss(redis)
                .AddHandler<Numbered, Committing>("g", group => group.DeduplicationPeriod = TimeSpan.FromSeconds(1)));

        Task<ConsumerGroupStatus?> DescribeAsync() => publisher.Get<IConsumerGroups>().DescribeAsync("events:numbered", "g");
    }

    [Theory]
    [InlineData(0)]
    [InlineData(999)]
    [InlineData(60_000)]
    [InlineData(60_999)]
    public async Task Archived_mark_stays_for_one_to_two_periods(long offset)
    {
        const long Period = 60_000;
        await using var servers = await StartServerAsync();
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        var script = RedisScript.FromText("archive", "--@include archive-marks\narchive_marks({ KEYS[1] }, { KEYS[2], KEYS[3] }, 60000, ARGV[1] + 0)");
        var startOfTurn = DateTimeOffset.UtcNow.AddDays(1).ToUnixTimeMilliseconds() / (Period + 1000) * (Period + 1000);
        var time = startOfTurn + offset;
        await client.Database.StringSetAsync("marks:a", "0123456789abcdef handled");

        await client.Deployment.EvaluateAsync(script, ["marks:a", "marks:even", "marks:odd"], [time]);

        var archive = Assert.Single((RedisKey[])(await client.Database.ExecuteAsync("KEYS", "marks:*"))!);
        var expiry = (long)await client.Database.ExecuteAsync("PEXPIRETIME", archive);
        Assert.InRange(expiry - time, Period, (2 * Period) + 1000);
        Assert.True(expiry < startOfTurn + (2 * (Period + 1000)), "The set must expire before its next turn.");
    }

    private static Task<OwnServers> StartServerAsync(params string[] settings) => OwnServers.StartAsync(
        new RedisTopologyOptions { Replicas = 0, Sentinels = 0, Persistence = RedisPersistence.None, ServerSettings = settings });

    private static async Task AppendAsync(TestClient client, TestTopic<Numbered> topic, int count)
    {
        foreach (var numbers in Enumerable.Range(0, count).Chunk(500))
        {
            await client.PublishAsync(topic, numbers.Select(number => new Numbered(number)));
        }
    }

    private static async Task<NodeFields> InfoAsync(TestClient client)
        => NodeFields.OfInfo((string)(await client.Database.ExecuteAsync("INFO", "memory"))!);

    private static async Task<long> UsedMemoryAsync(TestClient client) => (await InfoAsync(client)).Number("used_memory");

    private static async Task<List<StoredEvent>> PendingAsync(TestClient client, TestTopic<Numbered> topic, int count = 100)
    {
        var rows = new EventBrowser(client.Deployment, topic.Types).ReadAsync(new(topic.Name, "g", EventState.Pending, null), default);
        return await rows.Take(count).Select(row => row.Event!).ToListAsync();
    }

    private static async Task<RefusedRequest> RefuseConnectionAsync()
    {
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        return new(await Assert.ThrowsAsync<HttpRequestException>(() => http.GetAsync($"http://127.0.0.1:{PortAllocator.Next()}")));
    }

    /// <summary>Checks that a row of the guide's plan is neither too low nor far too high.</summary>
    private void AssertPlanned(string row, long bytes)
    {
        output.WriteLine($"{row}: {bytes} bytes");
        var guide = File.ReadAllText(Path.Combine(Repository.Root, "docs", "guides", "operation.md"));
        var planned = long.Parse(Regex.Match(guide, $@"\| {row} \| (\d+) bytes").Groups[1].Value, CultureInfo.InvariantCulture);
        Assert.InRange(bytes, planned / 2, Math.Min(planned, 800));
    }

    /// <summary>Supplies exceptions with the text of a real one. A hundred thousand real requests would take too long.</summary>
    private sealed record RefusedRequest(HttpRequestException Real)
    {
        private readonly string _text = $"{Real}";

        public FormattedException Copy() => new(Real.Message, _text);
    }

    private sealed class FormattedException(string message, string text) : Exception(message)
    {
        public override string ToString() => text;
    }

    private sealed class Committing : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
            => context.CommitAsync(_ => { }, cancellationToken);
    }
}
