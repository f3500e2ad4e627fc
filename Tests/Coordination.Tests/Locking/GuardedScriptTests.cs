using AspireRedis.Coordination.Tests.Support;
using AspireRedis.Testing;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Contains the tests that do not work on every topology. <see cref="GuardedScriptCases"/> contains the others.</summary>
public sealed class GuardedScriptTests(DurableWriterTests.Pair redis) : IClassFixture<DurableWriterTests.Pair>
{
    private static readonly LeaseOptions s_patient = new() { Ttl = TimeSpan.FromMinutes(2), WaitTimeout = TimeSpan.FromMinutes(2) };

    [Fact]
    public async Task Free_lease_costs_one_script_call()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        // The first call sends the script's text. Later calls send only its hash.
        await RunAsync(client.Leases, "one-call");
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");

        await RunAsync(client.Leases, "one-call");

        Assert.Equal(1, await client.CallsAsync("evalsha"));
        Assert.Equal(0, await client.CallsAsync("eval"));
    }

    [Fact]
    public async Task Script_of_a_caller_that_lost_its_lease_waits_again()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var held = await client.Leases.AcquireAsync("lost", s_patient);
        var running = RunAsync(client.Leases, "lost");
        await client.UntilQueuedAsync("lost", 1);
        var waiter = (await client.Database.SortedSetRangeByRankWithScoresAsync("{lost}:queue"))[0];
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");

        // Publishes a hand-off message while another client still holds the lease on the server, as happens after a failover that lost the
        // hand-off.
        var owner = (string)waiter.Element!;
        await client.Connection.GetSubscriber().PublishAsync(
            RedisChannel.Literal($"lease-wake:{owner[..32]}"), $"{owner} {(long)waiter.Score} 60000 lost");

        await Eventually.TrueAsync(
            async () => ((string)(await client.Database.ExecuteAsync("INFO", "errorstats"))!)
                .Contains("errorstat_ASPIREREDIS_LEASED:count=1"),
            "the server rejects the script");
        await client.UntilQueuedAsync("lost", 1);
        Assert.False(await client.Database.KeyExistsAsync("record:{lost}"));
        await held.DisposeAsync();
        Assert.Equal(1, (int)await running.WaitAsync(Eventually.DefaultBound));
    }

    [Fact]
    public async Task Durable_script_fails_if_no_replica_acknowledges_it()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(300) });
        await using var leases = new RedisLeaseProvider(
            client.Deployment, TimeProvider.System, NullLogger<RedisLeaseProvider>.Instance, writer);
        var durable = s_patient with { Durability = Durability.Replica };
        var replica = redis.Redis[redis.Redis.Topology.Replicas[0]];
        replica.Freeze();

        var thrown = await Assert.ThrowsAsync<NotDurableException>(() => RunAsync(leases, "durable", durable));

        replica.Thaw();
        Assert.Equal(1, (int)thrown.Result);
        await Eventually.TrueAsync(
            async () =>
            {
                try
                {
                    return (int)await RunAsync(leases, "durable", durable) > 1;
                }
                catch (NotDurableException)
                {
                    return false;
                }
            },
            "the replica acknowledges the script");
        await Assert.ThrowsAsync<ArgumentException>(() => RunAsync(client.Leases, "durable", durable));
    }

    [Fact]
    public async Task Durable_script_waits_for_the_holder()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMinutes(1) });
        await using var leases = new RedisLeaseProvider(
            client.Deployment, TimeProvider.System, NullLogger<RedisLeaseProvider>.Instance, writer);
        var held = await client.Leases.AcquireAsync("durable-held", s_patient);
        var running = RunAsync(leases, "durable-held", s_patient with { Durability = Durability.Replica });
        await client.UntilQueuedAsync("durable-held", 1);

        await held.DisposeAsync();

        Assert.Equal(1, (int)await running.WaitAsync(Eventually.DefaultBound));
    }

    private static Task<RedisResult> RunAsync(RedisLeaseProvider leases, string resource, LeaseOptions? options = null)
        => leases.RunAsync(resource, GuardedScriptCases.Record, [$"record:{{{resource}}}"], ["entry"], options ?? s_patient);
}
