using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection.Switchover;

public sealed class PlannedSwitchoverTests(SentinelFixture redis)
    : IAsyncLifetime, IClassFixture<SentinelFixture>
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");

    [Fact]
    public async Task Switchover_under_load_neither_fails_nor_loses_nor_duplicates_writes()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromSeconds(10) });
        using var load = new Load(client, writer);
        await Eventually.TrueAsync(() => load.Succeeded > 100, "writes succeed");
        var before = await redis.Redis.CurrentPrimaryAsync();

        var result = await SwitchOverAsync();

        var after = load.Succeeded;
        await Eventually.TrueAsync(() => load.Succeeded > after + 100, "new writes are accepted");
        await load.StopAsync();
        Assert.Empty(load.Failures);
        Assert.Equal(before.Address.ToString(), EndPointCollection.ToString(result.From));
        Assert.Equal((await redis.Redis.CurrentPrimaryAsync()).Address.ToString(), EndPointCollection.ToString(result.To));
        // Each write increments the counter once. A higher value means a repeated write, and a lower one a lost write.
        Assert.Equal(load.Succeeded, (int)await client.Database.StringGetAsync(load.Key));
    }

    [Fact]
    public async Task Commands_continue_when_ROLE_is_unavailable_or_the_logger_throws()
    {
        // Not all providers allow ROLE, and a connection string can disable it: "$ROLE=".
        await using var withoutRole = await TestClient.ConnectAsync(redis.ConnectionString,
            configure: o => o.CommandMap = CommandMap.Create(["ROLE"], available: false));
        using var log = new FragileLogger();
        using var loggers = LoggerFactory.Create(b => b.AddProvider(log));
        await using var withoutLog = await TestClient.ConnectAsync(redis.ConnectionString, loggers: loggers);
        TestClient[] clients = [withoutRole, withoutLog];
        var key = $"goes-on:{Guid.NewGuid():N}";
        await Task.WhenAll(clients.Select(c => c.Deployment.EvaluateAsync(s_count, [key], [])));
        var before = withoutRole.Shard.EndPoint;
        log.IsBroken = true;

        await SwitchOverAsync();

        foreach (var client in clients)
        {
            await Eventually.TrueAsync(() => !before.Equals(client.Shard.KnownEndPoint), "the client uses the new primary");
            await Eventually.TrueAsync(() => client.Shard.Route!.Gate is null, "commands are no longer delayed");
            await client.Deployment.EvaluateAsync(s_count, [key], []).WaitAsync(Eventually.DefaultBound);
        }
        Assert.Equal(4, (int)await withoutRole.Database.StringGetAsync(key));
    }

    [Fact]
    public async Task Command_waits_for_both_of_two_overlapping_switchovers_unless_it_is_cancelled()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        await client.Database.PingAsync();
        var route = client.Shard.Route!;
        route.Follow(route.Primary!, planned: true);
        route.Follow(route.Primary!, planned: true);
        using var cancelling = new CancellationTokenSource();
        Task<RedisResult>[] cancelled =
        [
            client.Deployment.EvaluateAsync(s_count, ["held"], [], cancelling.Token),
            client.Deployment.RunAsync("held", d => d.ExecuteAsync("PING"), repeatable: true, cancelling.Token),
            writer.EvaluateAsync(s_count, ["held"], [], Durability.Replica, cancelling.Token),
        ];
        var held = client.Deployment.EvaluateAsync(s_count, ["held"], []);
        Assert.False(held.IsCompleted);

        await cancelling.CancelAsync();
        foreach (var command in cancelled)
        {
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() => command.WaitAsync(Eventually.DefaultBound));
        }
        route.OpenGate();
        Assert.NotNull(route.Gate);
        Assert.False(held.IsCompleted);
        route.OpenGate();
        await held.WaitAsync(Eventually.DefaultBound);
        // This write runs after the cancelled one, in case the cancelled write was sent anyway.
        await writer.EvaluateAsync(s_count, ["held"], [], Durability.Replica, default);
        Assert.Equal(2, (int)await client.Database.StringGetAsync("held"));
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Node_promoted_again_does_not_wait_for_its_former_replicas()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        using var load = new Load(client, writer);
        await Eventually.TrueAsync(() => load.Succeeded > 100, "writes succeed");
        var seen = new HashSet<string>();

        // After four switchovers between three servers, one of them has become the primary for the second time.
        for (var turn = 0; turn < 4; turn++)
        {
            seen.Add(EndPointCollection.ToString((await SwitchOverAsync()).To));
            await redis.Redis.WaitUntilCompleteAsync();
        }

        await load.StopAsync();
        Assert.True(seen.Count < 4);
        Assert.Empty(load.Failures);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Switchover_skips_a_Sentinel_in_TILT_mode()
    {
        // By default, the switchover uses the first Sentinel.
        var tilted = redis.Redis.Topology.Sentinels[0];
        redis.Redis[tilted].Freeze();
        // A Sentinel enters TILT mode if its process was suspended for more than two seconds.
        await Task.Delay(TimeSpan.FromSeconds(3));
        redis.Redis[tilted].Thaw();
        await Eventually.HoldsAsync(async () => Assert.Contains("is in TILT", (await Assert.ThrowsAsync<TimeoutException>(
            () => redis.Redis.WaitUntilCompleteAsync(TimeSpan.FromMilliseconds(500)))).Message, StringComparison.Ordinal),
            "the Sentinel is in TILT mode, and the others can reach it again");
        var before = await redis.Redis.CurrentPrimaryAsync();

        var result = await SwitchOverAsync();

        Assert.Equal(before.Address.ToString(), EndPointCollection.ToString(result.From));
    }

    public async ValueTask InitializeAsync() => await redis.Redis.WaitUntilCompleteAsync();

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    private async Task<PlannedSwitchoverResult> SwitchOverAsync()
    {
        var switchover = new PlannedSwitchover(ConfigurationOptions.Parse(redis.ConnectionString), NullLogger<PlannedSwitchover>.Instance);
        return await switchover.RunAsync();
    }

    private sealed class FragileLogger : ILoggerProvider, ILogger
    {
        public bool IsBroken { get; set; }

        public ILogger CreateLogger(string categoryName) => this;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull
            => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter)
        {
            if (IsBroken)
            {
                throw new IOException("The log's disk is full.");
            }
        }

        public void Dispose()
        {
        }
    }

    /// <summary>Sends about 200 writes per second, some of which are durable.</summary>
    private sealed class Load : IDisposable
    {
        /// <summary>Gets the key of the counter. It is unique, because the tests share the servers.</summary>
        public string Key { get; } = $"switchover:{Guid.NewGuid():N}";

        private readonly CancellationTokenSource _stopping = new();
        private readonly Task _writing;
        private int _succeeded;

        public Load(TestClient client, DurableWriter writer)
            => _writing = Task.WhenAll(Enumerable.Range(0, 20).Select(i => Task.Run(async () =>
            {
                while (!_stopping.IsCancellationRequested)
                {
                    try
                    {
                        await writer.EvaluateAsync(s_count, [Key], [], i % 2 == 0 ? Durability.Replica : Durability.Memory, default);
                        Interlocked.Increment(ref _succeeded);
                    }
                    catch (Exception e)
                    {
                        Failures.Enqueue(e);
                    }
                    await Task.Delay(100);
                }
            })));

        public int Succeeded => Volatile.Read(ref _succeeded);

        public ConcurrentQueue<Exception> Failures { get; } = new();

        public async Task StopAsync()
        {
            await _stopping.CancelAsync();
            await _writing;
        }

        public void Dispose() => _stopping.Dispose();
    }
}
