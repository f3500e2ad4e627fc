using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests leases with the default options while replicas fail or are promoted.</summary>
public sealed class LeaseReplicaFaultTests
{
    private static readonly TimeSpan s_ttl = new LeaseOptions().Ttl;

    [Fact]
    public async Task Failover_gives_no_default_lease_a_second_holder()
    {
        await using var servers = await OwnServers.StartAsync(new());
        await using var first = await Instance.StartAsync(servers.ConnectionString);
        await using var second = await Instance.StartAsync(servers.ConnectionString);
        var minute = new LeaseOptions { Ttl = TimeSpan.FromMinutes(1), WaitTimeout = TimeSpan.FromSeconds(10) };
        var replicated = await Task.WhenAll(first.Kinds.Select(kind => kind.AcquireAsync("replicated", minute)));

        await servers.Server.ExecuteAsync(default, "ACL", "SETUSER", "default", "-psync", "-sync");
        await servers.Server.ExecuteAsync(default, "CLIENT", "KILL", "TYPE", "replica");
        await Task.WhenAll(first.Kinds.Select(kind => Assert.ThrowsAsync<NotDurableException>(() => kind.TryAcquireAsync("late"))));
        var inMemory = await first.Kinds[0].AcquireAsync("memory", new() { Ttl = LeaseOptions.MaxTtl, Durability = Durability.Memory });
        servers.Server.Kill();

        // Its next regular renewal is 20 minutes away.
        await Eventually.TrueAsync(() => inMemory.LostToken.IsCancellationRequested, "the holder notices that the failover lost its lease");
        foreach (var kind in second.Kinds)
        {
            await Eventually.HoldsAsync(async () => Assert.NotNull(await kind.TryAcquireAsync("late")), "the refused lease is free");
            Assert.Null(await kind.TryAcquireAsync("replicated"));
        }

        Assert.All(replicated, lease => Assert.True(lease.IsHeld));
    }

    [Fact]
    public async Task Holder_that_stays_with_the_former_primary_loses_its_lease_before_the_next_one_gets_it()
    {
        await using var servers = await OwnServers.StartAsync(new() { Sentinels = 0 });
        var topology = servers.Redis.Topology;
        var promoted = topology.Replicas[0];
        await using var first = await Instance.StartAsync(servers.ConnectionString);
        var brief = new LeaseOptions { Ttl = TimeSpan.FromSeconds(5) };
        var held = await Task.WhenAll(first.Kinds.Select(kind => kind.AcquireAsync("split", brief)));

        await servers.Redis[promoted].ExecuteAsync(default, "REPLICAOF", "NO", "ONE");
        await servers.Redis[topology.Replicas[1]].ExecuteAsync(default, "REPLICAOF", promoted.Host, $"{promoted.Port}");
        await using var second = await Instance.StartAsync(topology.ConnectionStringOf(promoted));

        await Task.WhenAll(second.Kinds.Zip(held, async (kind, former) =>
        {
            await using var next = await kind.AcquireAsync("split", new() { WaitTimeout = Eventually.DefaultBound });
            Assert.True(former.LostToken.IsCancellationRequested);
        }));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Lost_replica_behind_Sentinels_costs_no_holder_its_lease(bool isFrozen)
    {
        await using var servers = await OwnServers.StartAsync(new());
        await using var instance = await Instance.StartAsync(servers.ConnectionString);

        await LoseReplicaAsync(instance, servers.Redis[servers.Redis.Topology.Replicas[0]], isFrozen);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Lost_replica_in_a_cluster_costs_no_holder_its_lease(bool isFrozen)
    {
        var options = ClusterFixture.QuickOptions with { ReplicasPerPrimary = 2, NodeTimeout = TimeSpan.FromSeconds(2) };
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(options));
        await using var instance = await Instance.StartAsync(cluster.ConnectionString);
        var primary = await cluster.PrimaryOfAsync(KeySlot.Of("{held}"));

        await LoseReplicaAsync(instance, cluster[cluster.Topology.ReplicasOf(primary)[0]], isFrozen);
    }

    private static async Task LoseReplicaAsync(Instance instance, RedisProcess replica, bool isFrozen)
    {
        var held = await Task.WhenAll(instance.Kinds.Select(kind => kind.AcquireAsync("lock:{held}")));

        // Just before a renewal, the holders have the least time left.
        await Eventually.TrueAsync(() => held[0].Remaining < s_ttl * 0.7, "a renewal is almost due");
        if (isFrozen)
        {
            replica.Freeze();
        }
        else
        {
            replica.Kill();
        }

        await Task.WhenAll(held.Select(lease => lease.UntilRenewedAsync(s_ttl)));
    }

    /// <summary>A host with the default time limit for the replicas, which decides how soon a renewal is retried.</summary>
    private sealed class Instance(TestHost host) : IAsyncDisposable
    {
        public ILeaseProvider[] Kinds { get; }
            = [host.Leases, host.Get<ISharedLeaseProvider>().Exclusive, host.Get<ISemaphoreProvider>().WithPermits(1)];

        public static async Task<Instance> StartAsync(string connectionString)
            => new(await TestHost.StartAsync(connectionString, builder => builder.Services.Configure<DurableWriterOptions>(UseDefault)));

        public ValueTask DisposeAsync() => host.DisposeAsync();

        private static void UseDefault(DurableWriterOptions options)
            => options.AcknowledgeTimeout = new DurableWriterOptions().AcknowledgeTimeout;
    }
}
