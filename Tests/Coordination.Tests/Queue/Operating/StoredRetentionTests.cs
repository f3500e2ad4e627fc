using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Hosting.Internal;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

/// <summary>Tests who trims a stream that has 300 events each from three hours, two hours and one hour ago.</summary>
public sealed class StoredRetentionTests(RedisFixture redis) : IClassFixture<RedisFixture>, IAsyncLifetime
{
    private const int PerHour = 300;

    private readonly string _stream = $"{{{Guid.NewGuid():N}}}";
    private readonly FakeTimeProvider _clock = new(DateTimeOffset.UtcNow);
    private TestClient _client = null!;

    public async ValueTask InitializeAsync()
    {
        _client = await TestClient.ConnectAsync(redis.ConnectionString);
        var fields = Numbered.Topic(_stream).Encode(new Numbered(0), "old");
        foreach (var hours in (int[])[3, 2, 1])
        {
            var time = DateTimeOffset.UtcNow.AddHours(-hours).ToUnixTimeMilliseconds();
            await Task.WhenAll(Enumerable.Range(0, PerHour).Select(i => _client.Database.StreamAddAsync(_stream, fields, $"{time}-{i}")));
        }
    }

    public async ValueTask DisposeAsync() => await _client.DisposeAsync();

    [Fact]
    public async Task Consumer_trims_by_the_longest_period_of_publishers_that_have_stopped()
    {
        await _client.Groups.CreateAsync(_stream, "g", StartPosition.Beginning);
        await PublishOnceAsync("audit", minutes: 150);
        await PublishOnceAsync("shop", minutes: 30);

        await using var consumer = await StartConsumerAsync();

        await UntilHandledAndTrimmedAsync();
        Assert.InRange(await LengthAsync(), (2 * PerHour) + 2, (2 * PerHour) + 102);
    }

    [Fact]
    public async Task Later_version_of_a_publisher_replaces_its_period()
    {
        await _client.Groups.CreateAsync(_stream, "g", StartPosition.Beginning);
        await PublishOnceAsync("shop", minutes: 600);
        await PublishOnceAsync("shop", minutes: 90);

        await using var consumer = await StartConsumerAsync();

        await UntilHandledAndTrimmedAsync();
        Assert.InRange(await LengthAsync(), PerHour + 2, PerHour + 102);
    }

    [Fact]
    public async Task Consumer_deletes_nothing_without_a_stored_period()
    {
        await using var consumer = await StartConsumerAsync();

        await UntilHandledAndTrimmedAsync();
        Assert.Equal(3 * PerHour, await LengthAsync());
    }

    [Fact]
    public async Task First_start_of_a_service_deletes_no_old_entry_before_its_group_has_read_it()
    {
        var handled = new ConcurrentQueue<Numbered>();

        await using var service = await TestHost.StartAsync(redis.ConnectionString, coordination => coordination
            .ConfigureEvent<Numbered>(events =>
            {
                events.Stream = _stream;
                events.AcceptsPlainEntries = true;
                events.RetentionPeriod = TimeSpan.FromMinutes(30);
            })
            .AddHandler<Numbered, CountingHandler>("g")
            .Services.AddSingleton(handled));

        await Eventually.TrueAsync(async () => await _client.Groups.DescribeAsync(_stream, "g") is { Lag: 0, Pending: 0 }, "all are handled");
        Assert.Equal(3 * PerHour, handled.Count);
    }

    [Fact]
    public async Task Forgotten_group_is_named_until_it_is_deleted()
    {
        await _client.Groups.CreateAsync(_stream, "former", StartPosition.Beginning);
        var createdAt = DateTimeOffset.UtcNow.AddHours(-4).ToUnixTimeMilliseconds();
        await _client.Database.HashSetAsync(StreamKeys.StateOf(_stream, "former"), "seen", createdAt);
        await PublishOnceAsync("shop", minutes: 30);
        await using var consumer = await StartConsumerAsync();

        await UntilHandledAndTrimmedAsync();
        await consumer.UntilHealthAsync("consumers", HealthStatus.Degraded, $"Failure group:{_stream}:former () #stranded-work");
        Assert.Single(consumer.Log.Lines, line => line.Text.EndsWith("#stranded-work.", StringComparison.Ordinal));
        Assert.Equal((3 * PerHour) + 1, await LengthAsync());

        await _client.Groups.DeleteAsync(_stream, "former");

        await UntilHandledAndTrimmedAsync();
        await consumer.UntilHealthAsync("consumers", HealthStatus.Healthy);
        Assert.InRange(await LengthAsync(), 1, 101);
    }

    [Fact]
    public async Task New_group_is_not_forgotten_although_its_events_are_old()
    {
        await _client.Groups.CreateAsync(_stream, "new", StartPosition.Beginning);
        await PublishOnceAsync("shop", minutes: 30);
        await using var consumer = await StartConsumerAsync();

        await UntilHandledAndTrimmedAsync();

        Assert.DoesNotContain(consumer.Log.Lines, line => line.Text.StartsWith("Group new keeps", StringComparison.Ordinal));
    }

    private Task<long> LengthAsync() => _client.Database.StreamLengthAsync(_stream);

    private async Task PublishOnceAsync(string service, int minutes)
    {
        var period = TimeSpan.FromMinutes(minutes);
        await using var host = await TestHost.StartAsync(redis.ConnectionString, app => app
            .Configure(options => options.StreamRetentionPeriod = period)
            .ConfigureEvent<Numbered>(events => events.Stream = _stream)
            .Services.AddSingleton<IHostEnvironment>(new HostingEnvironment { ApplicationName = service }));
        await host.Events.PublishAsync(new Numbered(1));
        await Eventually.TrueAsync(
            async () => await host.Database.HashGetAsync(StreamKeys.RetentionOf(_stream), service) == (long)period.TotalMilliseconds,
            "the period is stored");
    }

    /// <summary>Starts a consumer whose own default would delete all events.</summary>
    private Task<TestHost> StartConsumerAsync() => TestHost.StartAsync(redis.ConnectionString, app => app
        .Configure(options => options.StreamRetentionPeriod = TimeSpan.Zero)
        .ConfigureEvent<Numbered>(events => (events.Stream, events.DeadLetterRetentionPeriod) = (_stream, TimeSpan.FromDays(1)))
        .AddHandler<Numbered, Handler>("g")
        .Services.AddSingleton<TimeProvider>(_clock));

    private async Task UntilHandledAndTrimmedAsync()
    {
        await Eventually.TrueAsync(async () => await _client.Groups.DescribeAsync(_stream, "g") is { Lag: 0, Pending: 0 }, "all are handled");

        // Each round of trimming ends with the old dead letters. The first round may have begun too early.
        var letters = StreamKeys.DeadLettersOf(_stream);
        for (var round = 1; round <= 2; round++)
        {
            NameValueEntry[] letter =
            [
                new("dead_group", "g"), new("dead_entry_id", "1-1"), new("dead_reason", "no"), new("dead_deliveries", 1),
                new("dead_at_ms", 1), new("dead_trace_id", ""), new("dead_stack_trace", ""),
            ];
            await _client.Database.KeyDeleteAsync(letters);
            await _client.Database.StreamAddAsync(letters, letter, "1-1");
            await Eventually.TrueAsync(async () =>
            {
                _clock.Advance(TimeSpan.FromMinutes(1));
                return await _client.Database.StreamLengthAsync(letters) == 0;
            }, "the consumer has trimmed");
        }
    }

    private sealed class CountingHandler(ConcurrentQueue<Numbered> handled) : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
        {
            handled.Enqueue(message);
            return Task.CompletedTask;
        }
    }

    private sealed class Handler : IEventHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
