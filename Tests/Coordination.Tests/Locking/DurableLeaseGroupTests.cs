using AspireRedis.Harness;
using AspireRedis.LocalServers;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests concurrent calls that wait for a replica. The library combines them too.</summary>
public sealed class DurableLeaseGroupTests(ReplicaFixture redis) : IClassFixture<ReplicaFixture>, IDisposable
{
    private static readonly LeaseOptions s_replica = new() { Ttl = TimeSpan.FromMinutes(5), Durability = Durability.Replica };

    private RedisProcess Replica => redis.Redis[redis.Redis.Topology.Replicas[0]];

    public void Dispose() => Replica.Thaw();

    [Fact]
    public async Task Concurrent_acquisitions_share_commands_and_all_reach_the_replica()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await (await client.Leases.AcquireAsync("many:warm", s_replica)).DisposeAsync();
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");

        var leases = await Task.WhenAll(Enumerable.Range(0, 500).Select(i => client.Leases.AcquireAsync($"many:{i}", s_replica)));

        string[] keys = [.. leases.Select(lease => $"{lease.Resource}:{{default}}")];
        var onReplica = await Replica.ExecuteAsync(default, ["MGET", .. keys]);
        Assert.Equal(leases.Select(lease => $"{lease.Owner}:{lease.FencingToken}"), ((IEnumerable<object?>)onReplica!).Cast<string>());
        Assert.InRange(await client.CallsAsync("evalsha"), 1, 250);
        await Task.WhenAll(leases.Select(lease => lease.DisposeAsync().AsTask()));
    }

    [Fact]
    public async Task Each_caller_of_a_group_gets_its_own_outcome_while_the_replica_is_missing()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(300) });
        await using var leases = new RedisLeaseProvider(client.Deployment, new LeaseWriter(writer, client.Defaults), null, null);
        for (var i = 0; i < 10; i++)
        {
            await client.Database.StringSetAsync($"held:{i}:{{default}}", "another client", TimeSpan.FromMinutes(5));
            await client.Database.ListRightPushAsync($"list:{i}:{{default}}", "not a lease");
        }

        Replica.Freeze();
        var calls = Enumerable.Range(0, 10).Select(i => (Free: Try($"free:{i}"), Held: Try($"held:{i}"), List: Try($"list:{i}"))).ToList();

        foreach (var (free, held, list) in calls)
        {
            var notDurable = await Assert.ThrowsAsync<NotDurableException>(() => free);
            Assert.NotNull(AcquireReply.Read(notDurable.Result).FencingToken);
            Assert.Null(await held);
            await Assert.ThrowsAsync<RedisServerException>(() => list);
        }

        RedisKey[] granted = [.. Enumerable.Range(0, 10).Select(i => LeaseKeys.Of($"free:{i}").Lease)];
        await Eventually.TrueAsync(async () => await client.Database.KeyExistsAsync(granted) == 0, "the leases are released");

        Task<ILease?> Try(string name) => leases.TryAcquireAsync(name, s_replica);
    }

    [Theory]
    [InlineData(Durability.Memory)]
    [InlineData(Durability.Replica)]
    public async Task Waiters_of_one_group_get_the_lease_in_the_order_of_their_calls(Durability level)
    {
        const int Callers = 100;
        var name = $"order:{level}";
        var options = s_replica with
        {
            Durability = level,
            WaitTimeout = TimeSpan.FromMinutes(5),
            HandoffTimeout = TimeSpan.FromMinutes(1),
        };
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var held = await client.Leases.AcquireAsync(name, options);
        List<int> served = [];

        // The first waiter opens the subscription.
        List<Task> serving = [ServeAsync(0)];
        await client.UntilQueuedAsync(name, 1);
        serving.AddRange(Enumerable.Range(1, Callers - 1).Select(ServeAsync));
        await client.UntilQueuedAsync(name, Callers);
        await held.DisposeAsync();
        await Task.WhenAll(serving).WaitAsync(Eventually.DefaultBound);

        Assert.Equal(Enumerable.Range(0, Callers), served);

        async Task ServeAsync(int number)
        {
            await using var lease = await client.Leases.AcquireAsync(name, options);
            served.Add(number);
        }
    }
}
