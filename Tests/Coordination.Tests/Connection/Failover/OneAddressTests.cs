using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Tests.Connection.Failover;

/// <summary>Tests services that get only one address of their Redis, as from a vendor.</summary>
public sealed class OneAddressTests(ITestOutputHelper output)
{
    private readonly Listener _listener = new();

    [ProgramTheory(RequiredProgram.Python)]
    [InlineData("keep")]
    [InlineData("silent")]
    public Task Client_recovers_from_a_failover_behind_a_single_address(string mode) => FailOverAsync(mode);

    [ProgramFact(RequiredProgram.Python)]
    public Task Client_recovers_from_a_failover_even_if_the_old_primary_hides_its_role()
        => FailOverAsync("keep", "redis-cloud-essentials");

    [ProgramTheory(RequiredProgram.Python)]
    [InlineData("elasticache")]
    [InlineData("two-replicas")]
    public async Task Crash_of_a_primary_whose_replica_lags_loses_no_durable_write(string profile)
    {
        await using var redis = await ManagedRedis.StartAsync(profile);
        await using var app = await StartAsync(redis);
        var store = app.Services.GetRequiredService<IRedisStore>();
        await store.WriteAsync(tx => tx.Set("durable", new Numbered(1)));

        // With two replicas, the first one would acknowledge the write, but the vendor may promote the other.
        await redis.CommandAsync(profile == "elasticache" ? "cut-off-replica" : "freeze-replica");
        await Assert.ThrowsAsync<NotDurableException>(() => store.WriteAsync(tx => tx.Set("lagging", new Numbered(2))));
        await redis.CommandAsync("crash");

        await Eventually.HoldsAsync(async () => Assert.NotNull(await store.GetAsync<Numbered>("durable")), "the new primary answers");
        Assert.Equal(profile == "elasticache", await store.GetAsync<Numbered>("lagging") is null);
    }

    [ProgramFact(RequiredProgram.Python)]
    public async Task Cluster_is_detected_and_each_write_waits_for_the_replica_of_its_shard()
    {
        await using var redis = await ManagedRedis.StartAsync("elasticache-cluster");
        // Without a host, the first calls wait for the detection.
        await using var app = Build(redis);
        var commands = app.Services.GetRequiredService<IRedisCommands>();
        var set = RedisScript.FromText("set", "return redis.call('SET', KEYS[1], 1)");
        Task WriteAsync(string key) => commands.EvaluateAsync(set, [key], [], new() { Durability = Durability.Replica });
        // The key "a" is in the last shard, and "b" in the first.
        await Task.WhenAll(WriteAsync("a"), WriteAsync("b"));

        await redis.CommandAsync("freeze-replica");

        await WriteAsync("b");
        await Assert.ThrowsAsync<NotDurableException>(() => WriteAsync("a"));
        await using var existing = await ConnectionMultiplexer.ConnectAsync(redis.ConnectionString);
        await using var refused = new RedisDeployment(() => existing, () => ConfigurationOptions.Parse(redis.ConnectionString));
        await Assert.ThrowsAsync<NotSupportedException>(() => refused.EvaluateAsync(set, ["b"], []));
    }

    [ProgramFact(RequiredProgram.Python)]
    public async Task Health_check_works_without_the_ROLE_command_and_reports_the_eviction_policy()
    {
        await using var redis = await ManagedRedis.StartAsync("redis-cloud-essentials");
        await using var app = await StartAsync(redis, builder =>
        {
            builder.Configuration["Redis:AllowEviction"] = "false";
            builder.Configuration["Redis:ReleaseCheckOnlyWarns"] = "true";
        });

        await Eventually.HoldsAsync(async () =>
        {
            var health = (await app.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Entries;
            Assert.Equal((HealthStatus.Healthy, HealthStatus.Degraded), (health["redis-coordination"].Status, health["redis-server"].Status));
            Assert.Contains("Warning server:eviction", health["redis-server"].Data.Findings(), StringComparison.Ordinal);
            Assert.Contains("volatile-lru", health["redis-server"].Description, StringComparison.Ordinal);
        }, "the server has been checked");
        var store = app.Services.GetRequiredService<IRedisStore>();
        await Assert.ThrowsAsync<DurabilityNotSupportedException>(
            () => store.WriteAsync(tx => tx.Set("a", new Numbered(1)), new() { Durability = Durability.Replica }));
        Assert.Null(await store.GetAsync<Numbered>("a"));
    }

    [ProgramTheory(RequiredProgram.Python)]
    [InlineData("tokens", true)]
    [InlineData("tokens-cluster", false)]
    public async Task Subscription_survives_the_renewal_of_an_access_token(string profile, bool throughAspire)
    {
        await using var redis = await ManagedRedis.StartAsync(profile);
        var tokens = new TokenProvider();
        await using var app = await StartAsync(redis, builder =>
        {
            if (throughAspire)
            {
                builder.AddRedisClient("redis", settings => settings.DisableHealthChecks = true);
                builder.Services.Configure<ConfigurationOptions>(options => options.Defaults = tokens);
            }
            builder.AddRedisCoordination(configureOptions: throughAspire ? null : options => options.Defaults = tokens).NamedAfterHost();
        });
        var channels = app.Services.GetRequiredService<IChannels>();
        await using var subscription = await channels.SubscribeAsync(_listener);

        // All connections sign in with a short token. Then the provider renews it.
        var expiry = tokens.Expiry = DateTimeOffset.UtcNow.AddSeconds(10);
        await redis.CommandAsync("close-connections");
        await Eventually.HoldsAsync(() => channels.BroadcastAsync(new Numbered(-2)), "the client has reconnected");
        await Eventually.HoldsAsync(tokens.RenewAsync, "all connections have signed in again");
        await Eventually.TrueAsync(() => DateTimeOffset.UtcNow > expiry.AddSeconds(-1), "the short token is about to expire");
        var gaps = _listener.Gaps;
        await Eventually.TrueAsync(() => DateTimeOffset.UtcNow > expiry.AddSeconds(1), "the short token has expired");

        await channels.BroadcastAsync(new Numbered(-1));
        await app.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Numbered(1));
        await Eventually.TrueAsync(() => _listener.Numbers.Contains(1) && _listener.Numbers.Contains(-1), "the message and the event have arrived");
        Assert.Equal(gaps, _listener.Gaps);
    }

    [ProgramTheory(RequiredProgram.Python)]
    [Trait("Speed", "Long")]
    [InlineData("drop")]
    [InlineData("late")]
    [InlineData("dns")]
    public Task Client_recovers_from_further_failover_modes_behind_a_single_address(string mode) => FailOverAsync(mode);

    private async Task FailOverAsync(string mode, string profile = "elasticache")
    {
        await using var redis = await ManagedRedis.StartAsync(profile);
        await using var app = await StartAsync(redis);
        var (events, channels) = (app.Services.GetRequiredService<IEventPublisher>(), app.Services.GetRequiredService<IChannels>());
        await using var subscription = await channels.SubscribeAsync(_listener);
        var (acknowledged, next) = (new ConcurrentQueue<int>(), 0);
        using var enough = new CancellationTokenSource();
        var load = Task.WhenAll(Enumerable.Range(0, 4).Select(_ => Task.Run(async () =>
        {
            while (!enough.IsCancellationRequested)
            {
                try
                {
                    await using var lease = await app.Services.GetRequiredService<ILeaseProvider>().AcquireAsync($"lock:{Guid.NewGuid()}");
                    var number = Interlocked.Increment(ref next);
                    await events.PublishAsync(new Numbered(number));
                    acknowledged.Enqueue(number);
                }
                catch (Exception e) when (e is NotDurableException || e.IsRedisError())
                {
                    output.WriteLine(e.Message);
                }
                await Task.Delay(20);
            }
        })));
        await Eventually.TrueAsync(() => _listener.Numbers.Count > 10, "events are handled");

        await redis.CommandAsync($"failover {mode}");
        var (movedAt, last) = (DateTimeOffset.UtcNow.AddSeconds(mode is "late" or "dns" ? 3 : 0), Volatile.Read(ref next));

        await Eventually.TrueAsync(() => _listener.Numbers.Any(number => number > last), "new events are handled");
        output.WriteLine($"Work resumed {(DateTimeOffset.UtcNow - movedAt).TotalSeconds:0.0} s after the address had moved.");
        await enough.CancelAsync();
        await load;
        await Eventually.TrueAsync(() => !acknowledged.Except(_listener.Numbers).Any(), "no acknowledged event is lost");
        await Eventually.HoldsAsync(async () =>
        {
            await channels.BroadcastAsync(new Numbered(-1));
            Assert.Contains(-1, _listener.Numbers);
        }, "the subscription has moved too");
    }

    private WebApplication Build(ManagedRedis redis, Action<WebApplicationBuilder>? configure = null)
    {
        var builder = TestHost.CreateWebBuilder(redis.ConnectionString);

        // The imitations have their vendors' defaults.
        builder.Configuration["Redis:Health:RequireAppendOnlyFile"] = "false";
        builder.Configuration["Redis:AllowEviction"] = "true";
        configure?.Invoke(builder);
        builder.Services.AddSingleton(_listener);
        builder.AddRedisCoordination().NamedAfterHost().AddHandler<Numbered, Listener>("g");
        return builder.Build();
    }

    private async Task<WebApplication> StartAsync(ManagedRedis redis, Action<WebApplicationBuilder>? configure = null)
    {
        var app = Build(redis, configure);
        await app.StartAsync();
        return app;
    }

    /// <summary>Signs in again on each connection that it was told about, like Microsoft.Azure.StackExchangeRedis.</summary>
    private sealed class TokenProvider : DefaultOptionsProvider
    {
        private readonly ConcurrentBag<ConnectionMultiplexer> _connections = [];

        public DateTimeOffset Expiry { get; set; } = DateTimeOffset.UtcNow.AddHours(1);

        public override string User => "default";

        public override string Password => $"token-{Expiry.ToUnixTimeMilliseconds()}";

        public override Task AfterConnectAsync(ConnectionMultiplexer multiplexer, Action<string> log)
        {
            _connections.Add(multiplexer);
            return Task.CompletedTask;
        }

        public async Task RenewAsync()
        {
            Expiry = DateTimeOffset.UtcNow.AddHours(1);
            var servers = _connections.Where(connection => connection.IsConnected).SelectMany(connection => connection.GetServers());
            await Task.WhenAll(servers.Select(server => server.ExecuteAsync("AUTH", User, Password)));
        }
    }

    private sealed class Listener : IEventHandler<Numbered>, IChannelHandler<Numbered>
    {
        public ConcurrentQueue<int> Numbers { get; } = [];

        public int Gaps { get; private set; }

        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
            => HandleAsync(message, cancellationToken);

        public Task HandleAsync(Numbered message, CancellationToken cancellationToken)
        {
            Numbers.Enqueue(message.Number);
            return Task.CompletedTask;
        }

        public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken) => Task.FromResult(++Gaps);
    }
}
