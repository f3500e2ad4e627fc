using AspireRedis.Harness;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Full.Switchover;

public sealed class PlannedSwitchoverTests(SentinelFixture redis)
    : PlannedSwitchoverTestBase(redis), IClassFixture<SentinelFixture>
{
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
}
