using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests leases that a replica must acknowledge before the client receives them.</summary>
public sealed class LeaseDurabilityTests(ReplicaFixture redis) : IClassFixture<ReplicaFixture>, IDisposable
{
    private static readonly LeaseOptions s_replica = new() { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(5),
        Durability = Durability.Replica };
    private static readonly LeaseOptions s_memory = s_replica with { Durability = Durability.Memory };

    private RedisProcess Replica => redis.Redis[redis.Redis.Topology.Replicas[0]];

    public void Dispose() => Replica.Thaw();

    [Fact]
    public async Task Lease_is_released_when_no_replica_acknowledges_it()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var patient = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMinutes(1) });
        await using var hasty = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(300) });
        await using var durable = Provider(patient);
        await using var undurable = Provider(hasty);

        var first = await client.Leases.AcquireAsync("safe", s_memory);
        var next = durable.AcquireAsync("safe", s_replica);
        await client.UntilQueuedAsync("safe", 1);
        await first.DisposeAsync();
        await (await next.WaitAsync(Eventually.DefaultBound)).DisposeAsync();

        // Without an acknowledgement, the client must not receive a lease, whether the lease was free or handed over by another client.
        var held = await client.Leases.AcquireAsync("handed-over", s_memory);
        var waiting = undurable.AcquireAsync("handed-over", s_replica);
        await client.UntilQueuedAsync("handed-over", 1);
        Replica.Freeze();
        await held.DisposeAsync();
        var thrown = await Assert.ThrowsAsync<NotDurableException>(() => undurable.AcquireAsync("unsafe", s_replica));
        Assert.Equal(0, thrown.Acknowledged);
        await Assert.ThrowsAsync<NotDurableException>(() => waiting.WaitAsync(Eventually.DefaultBound));
        await Eventually.TrueAsync(
            async () => !await client.Database.KeyExistsAsync("unsafe:{default}") && !await client.Database.KeyExistsAsync("handed-over:{default}"),
            "both leases are released");

        RedisLeaseProvider Provider(DurableWriter writer)
            => new(client.Deployment, new LeaseWriter(writer, client.Defaults), null, null);
    }

    [Fact]
    public async Task Each_kind_of_lease_waits_for_the_replicas_by_default()
    {
        await using var host = await StartHastyAsync();
        var shared = host.Get<ISharedLeaseProvider>();
        ILeaseProvider[] kinds = [host.Leases, shared.Shared, shared.Exclusive, host.Get<ISemaphoreProvider>().WithPermits(1)];
        Replica.Freeze();

        foreach (var (index, kind) in kinds.Index())
        {
            await Assert.ThrowsAsync<NotDurableException>(() => kind.TryAcquireAsync($"kind:{index}"));
            await using var inMemory = await kind.AcquireAsync($"kind:{index}", s_memory);
        }
    }

    [Fact]
    public async Task Leader_starts_only_when_the_replica_has_its_lease()
    {
        var started = new TaskCompletionSource();
        Replica.Freeze();
        await using var host = await StartHastyAsync(builder => builder.AddLeaderService<Leader>("durable").Services.AddSingleton(started));

        await host.UntilHealthAsync("jobs", HealthStatus.Degraded, "Warning leader:", nameof(NotDurableException));
        Assert.False(started.Task.IsCompleted);

        Replica.Thaw();
        await started.Task.WaitAsync(Eventually.DefaultBound);
    }

    [Fact]
    public async Task Held_lease_is_refused_without_an_error_while_the_replica_is_missing()
    {
        await using var host = await StartHastyAsync();
        await using var held = await host.Leases.AcquireAsync("taken", s_memory);
        Replica.Freeze();

        Assert.Null(await host.Leases.TryAcquireAsync("taken"));
    }

    [Fact]
    public async Task Caller_that_may_wait_gets_the_lease_when_the_replica_returns()
    {
        await using var host = await StartHastyAsync();
        Replica.Freeze();
        var acquiring = host.Leases.AcquireAsync("patient");
        await Eventually.TrueAsync(() => host.Get<RedisDeployment>().Primaries[0].FailedVerdict is not null, "a request was not durable");

        Replica.Thaw();

        await using var lease = await acquiring;
        Assert.True(lease.IsHeld);
    }

    [Fact]
    public async Task Lock_of_a_transaction_at_level_Memory_needs_no_replica()
    {
        await using var host = await StartHastyAsync();
        var options = new RedisTransactionOptions { Locks = ["sofa"], Durability = Durability.Memory };
        var held = await host.Leases.AcquireAsync("sofa", s_memory);
        Replica.Freeze();
        var writing = host.Store.WriteAsync(tx => tx.Set("1", new Sofa(1)), options);
        await Eventually.TrueAsync(async () => await host.Database.SortedSetLengthAsync("sofa:{default}:queue") == 1, "the call waits");

        await held.DisposeAsync();

        await writing;
    }

    [Theory]
    [InlineData(Durability.Memory, false)]
    [InlineData(Durability.Region, true)]
    public async Task Lease_follows_the_configured_level_but_stays_in_its_region(Durability configured, bool needsReplica)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(100) });
        await using var leases = new RedisLeaseProvider(client.Deployment, new(writer, new(client.Deployment, configured)), null, null);
        Replica.Freeze();

        var thrown = await Record.ExceptionAsync(() => leases.TryAcquireAsync($"configured:{configured}"));

        Assert.Equal(needsReplica ? typeof(NotDurableException) : null, thrown?.GetType());
    }

    [Fact]
    public async Task Free_lease_and_its_wait_for_the_replica_share_one_round_trip()
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var client = await TestClient.ConnectAsync(proxy.ConnectionString);
        await (await client.Leases.AcquireAsync("one-trip", s_replica)).DisposeAsync();
        var replies = new TaskCompletionSource();
        var commands = proxy.RecordCommands();
        proxy.HoldReplies(replies.Task);

        var acquiring = client.Leases.AcquireAsync("one-trip", s_replica);
        await Eventually.TrueAsync(() => commands.Any(command => command[0] == "WAIT"), "WAIT is sent before any reply has arrived");
        replies.SetResult();

        await using var lease = await acquiring;
        Assert.Single(commands, command => command[0] == "EVALSHA");
    }

    [Fact]
    public async Task Disposed_provider_still_renews_a_durable_lease()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var provider = new RedisLeaseProvider(client.Deployment);
        await using var lease = await provider.AcquireAsync("outlives", new() { Ttl = TimeSpan.FromSeconds(3) });

        await provider.DisposeAsync();

        await lease.UntilRenewedAsync(TimeSpan.FromSeconds(3));
    }

    private Task<TestHost> StartHastyAsync(Action<RedisCoordinationBuilder>? configure = null)
        => TestHost.StartAsync(redis.ConnectionString, builder =>
        {
            builder.Services.Configure<DurableWriterOptions>(options => options.AcknowledgeTimeout = TimeSpan.FromMilliseconds(100));
            configure?.Invoke(builder);
        });

    [RedisName("sofa")]
    private sealed record Sofa(int Left);

    private sealed class Leader(TaskCompletionSource started) : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken)
        {
            started.TrySetResult();
            return Task.CompletedTask;
        }
    }
}
