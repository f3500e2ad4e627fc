using System.Diagnostics;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Testing;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Hosting.Containers;
using AspireRedis.Hosting.Resources;
using Microsoft.Extensions.Configuration;
using StackExchange.Redis;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests deployments in containers, with clients outside the containers.</summary>
[Collection(nameof(ContainerCollection))]
[Trait("Speed", "Long")]
public sealed class ContainerTests
{
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(4);

    [ContainerFact]
    public async Task Client_outside_the_containers_follows_a_failover_between_containers()
    {
        using var bound = new CancellationTokenSource(s_bound);
        var others = await EndWithTheRunAsync();
        var builder = OwnModel.Create("container");
        // No other test uses this name, so the check at the end does not count the volumes of tests that run at the same time.
        var redis = builder.AddRedisSentinel("solo").WithPassword(builder.AddParameter("password", "s3cret", secret: true)).Resource;
        await using (var app = builder.Build())
        {
            await using var connection = await StartAsync(app, redis, bound.Token);
            var database = connection.GetDatabase();
            await database.StringSetAsync("key", "value");
            Assert.Equal(2, (long)await database.ExecuteAsync("WAIT", 2, 10000));

            Assert.Equal("solo-1 was killed; it was the primary.", await CommandAsync(app, "solo", "crash-primary", bound.Token));
            await Eventually.TrueAsync(async () => await database.StringSetAsync("after", "value"), "the new primary accepts writes",
                TimeSpan.FromMinutes(1));
            Assert.Equal("value", await database.StringGetAsync("key"));
            await ShownAsync(app, "solo", s => Property(s, "redis.primary") is "solo-2" or "solo-3", bound.Token);

            // The new container has the same address as the killed one. It must never be reported as a second primary.
            var primaries = StartedAppHost.PrimariesUntilInSyncAsync(app, "solo-1", bound.Token);
            await CommandAsync(app, "solo-1", "start", bound.Token);
            await ShownAsync(app, "solo-1", s => s.ResourceType == "Redis replica" && Property(s, "redis.link") is "up",
                bound.Token);
            Assert.Equal(0, await primaries);
            await ShownAsync(app, "solo", s => Property(s, "redis.replicas_in_sync") is "2 of 2", bound.Token);

            await StartedAppHost.CompleteAsync(redis);
            var before = Property(await ShownAsync(app, "solo", _ => true, bound.Token), "redis.primary");
            await CommandAsync(app, "solo", "switchover", bound.Token);
            Assert.NotEqual(before, Property(await ShownAsync(app, "solo", _ => true, bound.Token), "redis.primary"));
            Assert.True(await database.StringSetAsync("switched", "value"));
            Assert.NotEmpty((await EndWithTheRunAsync()).Except(others));
            await app.StopAsync(bound.Token);
        }
        Assert.Empty((await EndWithTheRunAsync()).Except(others));
    }

    [ContainerFact]
    public async Task Primary_container_keeps_its_data_when_restarted_before_a_failover()
    {
        using var bound = new CancellationTokenSource(s_bound);
        var builder = OwnModel.Create("container");
        var redis = builder.AddRedisSentinel("redis").WithReplicas(2).WithTopology(o => o with { DownAfter = TimeSpan.FromSeconds(60) }).Resource;
        await using var app = builder.Build();
        await using var connection = await StartAsync(app, redis, bound.Token);
        await connection.GetDatabase().StringSetAsync("key", "value");
        Assert.Equal(2, (long)await connection.GetDatabase().ExecuteAsync("WAIT", 2, 10000));

        await CommandAsync(app, "redis-1", "restart", bound.Token);

        await Eventually.TrueAsync(
            async () => await connection.GetDatabase().StringGetAsync("key") == "value", "the restarted primary has the acknowledged write",
            TimeSpan.FromMinutes(1));
        await ShownAsync(app, "redis", s => Property(s, "redis.primary") is "redis-1",
            bound.Token);
    }

    [ContainerFact]
    public async Task Persistent_data_and_roles_survive_until_the_next_run()
    {
        using var bound = new CancellationTokenSource(s_bound * 2);
        try
        {
            string? primary;
            var (app, redis) = Build();
            await using (app)
            {
                await using var connection = await StartAsync(app, redis, bound.Token);
                await CommandAsync(app, "kept", "switchover", bound.Token);
                await connection.GetDatabase().StringSetAsync("key", "value");
                Assert.Equal(2, (long)await connection.GetDatabase().ExecuteAsync("WAIT", 2, 10000));
                primary = Property(await ShownAsync(app, "kept", _ => true, bound.Token), "redis.primary") as string;
                Assert.NotEqual("kept-1", primary);
            }

            (app, redis) = Build();
            await using (app)
            {
                await using var connection = await StartAsync(app, redis, bound.Token);
                Assert.Equal("value", await connection.GetDatabase().StringGetAsync("key"));
                await ShownAsync(app, "kept", s => Property(s, "redis.primary") as string == primary, bound.Token);
            }

            await RemoveAsync("volume", $"-{primary}-");
            (app, redis) = Build();
            await using (app)
            {
                await redis.Runtime.PrepareAsync(redis, bound.Token);
                var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => KeptData.RequireSafeStartAsync(redis, bound.Token));
                await Process.RunAsync("sh", ["-c", refusal.Message.Split('\n')[^1]], cancellationToken: bound.Token);
                await using var connection = await StartAsync(app, redis, bound.Token);
                Assert.Equal("value", await connection.GetDatabase().StringGetAsync("key"));
            }
        }
        finally
        {
            await RemoveAsync("volume", "-kept-");
            await RemoveAsync("network", "aspireredis-kept-");
        }

        static (DistributedApplication App, RedisSentinelResource Redis) Build()
        {
            var builder = OwnModel.Create("container");
            // Without user secrets, each run generates another password.
            var password = builder.AddParameter("password", Guid.NewGuid().ToString("N"), secret: true);
            var redis = builder.AddRedisSentinel("kept").WithPassword(password).WithDataVolume().Resource;
            return (builder.Build(), redis);
        }
    }

    [ContainerFact]
    public Task Remaining_Redlock_nodes_keep_working_when_a_minority_is_frozen_or_crashed()
        => RedlockNodesTests.AssertMinorityMayFailAsync("container");

    [ContainerFact]
    public async Task Orders_continue_without_loss_when_the_primary_container_is_killed()
    {
        using var bound = new CancellationTokenSource(s_bound);
        var host = new StartedAppHost("container");
        try
        {
            await host.StartAsync();
            await host.PutAsync("container-chair", 1000);
            var placed = new List<string> { await host.PlaceAsync("88", "container-chair") };
            var primary = Property(await host.ShownAsync("redis", s => Property(s, "redis.primary") is string name
                && name.StartsWith("redis-", StringComparison.Ordinal)), "redis.primary");

            bool IsNewPrimary(object? shown) => shown is "redis-1" or "redis-2" or "redis-3" && !shown.Equals(primary);
            var kill = host.CommandAsync("redis", "crash-primary");
            while (placed.Count < 20 || !IsNewPrimary(Property(await host.ShownAsync("redis", _ => true), "redis.primary")))
            {
                bound.Token.ThrowIfCancellationRequested();
                placed.Add(await host.PlaceAsync("88", "container-chair"));
            }
            await kill;

            Assert.NotEqual(primary, Property(await host.ShownAsync("redis", _ => true), "redis.primary"));
            foreach (var order in placed)
            {
                await host.ConfirmedAsync(order);
                await host.MailedAsync(order);
            }
            Assert.Equal(1000 - placed.Count, await host.StockAsync("container-chair"));
        }
        finally
        {
            await host.DisposeAsync();
        }
    }

    private static async Task<ConnectionMultiplexer> StartAsync(DistributedApplication app, RedisSentinelResource redis,
        CancellationToken cancellationToken)
    {
        await app.StartAsync(cancellationToken);
        await app.ResourceNotifications.WaitForResourceHealthyAsync(redis.Name, WaitBehavior.WaitOnResourceUnavailable, cancellationToken);
        var options = ConfigurationOptions.Parse((await app.GetConnectionStringAsync(redis.Name, cancellationToken))!);
        RedisConnectionDefaults.Apply(options);
        EndpointMap.Parse((await redis.GetConnectionProperty("EndpointMap").GetValueAsync(cancellationToken))!).ApplyTo(options);
        return await ConnectionMultiplexer.ConnectAsync(options);
    }

    private static async Task<string?> CommandAsync(DistributedApplication app, string resource, string command,
        CancellationToken cancellationToken)
    {
        var result = await app.ResourceCommands.ExecuteCommandAsync(resource, command, cancellationToken);
        Assert.True(result.Success, $"{command} on {resource}: {result.Message}");
        return result.Message;
    }

    private static async Task<CustomResourceSnapshot> ShownAsync(
        DistributedApplication app, string resource, Func<CustomResourceSnapshot, bool> wanted, CancellationToken cancellationToken)
        => (await app.ResourceNotifications.WaitForResourceAsync(resource, e => wanted(e.Snapshot), cancellationToken)).Snapshot;

    private static object? Property(CustomResourceSnapshot snapshot, string name)
        => snapshot.Properties.FirstOrDefault(p => p.Name == name)?.Value;

    private static ContainerEngine Engine() => ContainerEngine.Find(new ConfigurationBuilder().AddEnvironmentVariables().Build())!;

    private static async Task<IEnumerable<string>> EndWithTheRunAsync()
        => [.. await NamesAsync("network", "-solo-"), .. await NamesAsync("volume", "-solo-")];

    private static async Task<string[]> NamesAsync(string kind, string part)
        => (await Engine().RunAsync(CancellationToken.None, kind, "ls", "--format", "{{.Name}}", "--filter", $"name={part}"))
            .Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);

    private static async Task RemoveAsync(string kind, string part)
    {
        foreach (var name in await NamesAsync(kind, part))
        {
            await Engine().RunAsync(CancellationToken.None, kind, "rm", name);
        }
    }
}
