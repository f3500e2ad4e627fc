using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Connection;

public sealed class LostCommitTests
{
    private const string Loss = "Failure lost-commits";

    private readonly FakeTimeProvider _clock = new(DateTimeOffset.UtcNow);

    [Fact]
    public async Task Idle_instance_reports_a_primary_that_returns_empty_for_an_hour()
    {
        using var telemetry = new Telemetry();
        await using var own = await StartPairAsync();
        await using var host = await StartHostAsync(own.ConnectionString);
        await WriteAsync(host);

        await RestartEmptyAsync(own.Server);

        await host.UntilHealthAsync("redis-server", HealthStatus.Degraded, Loss);
        await host.UntilHealthAsync("redis-coordination", HealthStatus.Healthy);
        Assert.Contains(telemetry.Values, metric => metric is { Name: "redis.commits.lost", Value: > 0 });
        _clock.Advance(TimeSpan.FromMinutes(59));
        await host.UntilHealthAsync("redis-server", HealthStatus.Degraded, Loss);
        await own.Redis.WaitUntilCompleteAsync();
        _clock.Advance(TimeSpan.FromMinutes(1));
        await host.UntilHealthAsync("redis-server", HealthStatus.Healthy);
        Assert.Single(ReportsOf(host));
    }

    [Theory]
    [InlineData(Durability.Replica)]
    [InlineData(Durability.Memory)]
    public async Task Next_commit_does_not_hide_the_loss_of_the_last_one(Durability next)
    {
        await using var own = await StartPairAsync();
        var rules = new RedisAccessRules("service").Records("note").ToString();
        await own.Server.ExecuteAsync(default, ["ACL", "SETUSER", "service", "on", ">secret", .. rules.Split(' ')]);
        await using var host = await StartHostAsync($"{own.ConnectionString},user=service,password=secret");
        await WriteAsync(host);
        var receipt = (string)Assert.Single((object?[])(await own.Server.ExecuteAsync(default, "KEYS", "commit:*"))!)!;
        var older = (string?)await own.Server.ExecuteAsync(default, "GET", receipt);
        await WriteAsync(host);

        await own.Server.ExecuteAsync(default, "SET", receipt, older!);
        await DisconnectAsync(own.Server);
        await WriteAsync(host, next);

        await host.UntilHealthAsync("redis-server", HealthStatus.Degraded, Loss);
        await DisconnectAsync(own.Server);
        await WriteAsync(host);
        Assert.Single(ReportsOf(host));
    }

    [Theory]
    [InlineData(Durability.Memory, 0)]
    [InlineData(Durability.Replica, 55)]
    public async Task Receipt_at_level_Memory_or_near_its_expiry_raises_no_alarm(Durability level, int minutes)
    {
        await using var own = await StartPairAsync();
        await using var host = await StartHostAsync(own.ConnectionString);
        await WriteAsync(host, level);
        _clock.Advance(TimeSpan.FromMinutes(minutes));

        await RestartEmptyAsync(own.Server);
        await own.Redis.WaitUntilCompleteAsync();
        await WriteAsync(host);

        Assert.Empty(ReportsOf(host));
    }

    [Fact]
    public async Task Ordinary_failover_raises_no_alarm()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 2 });
        await using var host = await StartHostAsync(own.ConnectionString);
        await WriteAsync(host);

        own.Server.Kill();
        await own.Redis.WaitForPrimaryOtherThanAsync(own.Server.Node);
        await Eventually.HoldsAsync(() => WriteAsync(host), "the new primary accepts commits");

        Assert.Empty(ReportsOf(host));
    }

    [Fact]
    public async Task Former_primary_that_returns_as_an_empty_replica_raises_no_alarm()
    {
        await using var own = await StartPairAsync();
        await using var host = await StartHostAsync(own.ConnectionString);
        await WriteAsync(host);
        var primary = host.Get<RedisDeployment>().Primaries[0];
        await using var connection = await primary.OpenDedicatedAsync("test", Eventually.DefaultBound, Eventually.DefaultBound, default);

        await own.Server.FlushAsync();
        await own.Server.ExecuteAsync(default, "REPLICAOF", "127.0.0.1", $"{PortAllocator.Next()}");

        Assert.False(await host.Get<RedisBackend>().Writer.Audit!.TryCompareAsync(primary, connection));
        Assert.Empty(ReportsOf(host));
    }

    [Fact]
    public async Task Cluster_reports_a_lost_commit_but_not_a_moved_slot()
    {
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(new()));
        await using var host = await StartHostAsync(cluster.ConnectionString);
        await WriteAsync(host);
        var slot = KeySlot.Of("{default}");
        var from = await cluster.PrimaryOfAsync(slot);
        var to = await cluster.PrimaryOfAsync((slot + 8192) % 16384);

        await cluster.MoveSlotAsync(slot, from, to);
        await DisconnectAsync(cluster[from]);
        await WriteAsync(host);
        Assert.Empty(ReportsOf(host));

        await cluster[to].FlushAsync();
        await DisconnectAsync(cluster[to]);
        await host.UntilHealthAsync("redis-server", HealthStatus.Degraded, Loss);
        await WriteAsync(host);
    }

    private static Task<OwnServers> StartPairAsync() => OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });

    private static Task WriteAsync(TestHost host, Durability level = Durability.Replica)
        => host.Store.WriteAsync(tx => tx.Set("a", new Note(Guid.NewGuid())), new RedisTransactionOptions { Durability = level });

    private static async Task DisconnectAsync(RedisProcess server) => await server.ExecuteAsync(default, "CLIENT", "KILL", "TYPE", "normal");

    private static async Task RestartEmptyAsync(RedisProcess server)
    {
        server.Kill();
        Directory.Delete(Path.Combine(server.Directory, "appendonlydir"), recursive: true);
        await server.StartAsync();
    }

    private static IEnumerable<string> ReportsOf(TestHost host) => host.Log.Lines
        .Where(line => line.Level == LogLevel.Error && line.Category == typeof(ReceiptAudit).FullName)
        .Select(line => line.Text);

    // A shared name needs no claim, which would be a commit with a receipt of its own.
    private Task<TestHost> StartHostAsync(string connectionString)
        => TestHost.StartAsync(connectionString, redis => redis.Shares("note").Services.AddSingleton<TimeProvider>(_clock));

    [RedisName("note")]
    private sealed record Note(Guid Text);
}
