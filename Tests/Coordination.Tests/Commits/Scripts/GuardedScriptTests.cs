using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Commits.Scripts;

/// <summary>Contains the tests that do not work on every topology. <see cref="GuardedScriptCases"/> contains the others.</summary>
public sealed class GuardedScriptTests(ReplicaFixture redis) : IClassFixture<ReplicaFixture>
{
    private static readonly LeaseOptions s_patient = new() { Ttl = TimeSpan.FromMinutes(2), WaitTimeout = TimeSpan.FromMinutes(2) };

    [Fact]
    public async Task Script_under_an_uncontended_lease_takes_one_call()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        // The first call sends the script's text. Later calls send only its hash.
        await RunAsync(client.Commands, "one-call");
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");

        await RunAsync(client.Commands, "one-call");

        Assert.Equal(1, await client.CallsAsync("evalsha"));
        Assert.Equal(0, await client.CallsAsync("eval"));
    }

    [Fact]
    public async Task Script_waits_again_when_its_caller_loses_the_lease()
    {
        await using var direct = await TestClient.ConnectAsync(redis.ConnectionString);
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var client = await TestClient.ConnectAsync(proxy.ConnectionString);
        var first = await direct.Leases.AcquireAsync("lost", s_patient);
        var running = RunAsync(client.Commands, "lost");
        await direct.UntilQueuedAsync("lost", 1);
        var network = new TaskCompletionSource();
        var sent = proxy.Delay("record:{lost}", network.Task);
        await first.DisposeAsync();
        await sent.WaitAsync(Eventually.DefaultBound);

        await direct.Database.KeyDeleteAsync(LeaseKeys.Of("lost").Lease);
        var second = await direct.Leases.AcquireAsync("lost", s_patient);
        network.SetResult();

        await direct.UntilQueuedAsync("lost", 1);
        Assert.False(await direct.Database.KeyExistsAsync("record:{lost}"));
        await second.DisposeAsync();
        Assert.Equal(1, (int)await running.WaitAsync(Eventually.DefaultBound));
    }

    [Fact]
    public async Task Durable_script_fails_if_no_replica_acknowledges_it()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(300) });
        var commands = client.CreateCommands(writer);
        var durable = s_patient with { Durability = Durability.Replica };
        var replica = redis.Redis[redis.Redis.Topology.Replicas[0]];
        replica.Freeze();

        var thrown = await Assert.ThrowsAsync<NotDurableException>(() => RunAsync(commands, "durable", durable));

        replica.Thaw();
        Assert.Equal(1, (int)thrown.Result);
        await Eventually.TrueAsync(
            async () =>
            {
                try
                {
                    return (int)await RunAsync(commands, "durable", durable) > 1;
                }
                catch (NotDurableException)
                {
                    return false;
                }
            },
            "the replica acknowledges the script");
    }

    [Fact]
    public async Task Durable_script_waits_until_the_lease_holder_releases_the_lease()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMinutes(1) });
        var commands = client.CreateCommands(writer);
        var held = await client.Leases.AcquireAsync("durable-held", s_patient);
        var running = RunAsync(commands, "durable-held", s_patient with { Durability = Durability.Replica });
        await client.UntilQueuedAsync("durable-held", 1);

        await held.DisposeAsync();

        Assert.Equal(1, (int)await running.WaitAsync(Eventually.DefaultBound));
    }

    [Fact]
    public async Task Durable_script_that_only_reads_waits_for_the_replicas()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(300) });
        var commands = new RedisCommands(client.Deployment, writer, new DefaultDurability(client.Deployment), client.Leases);
        var replica = redis.Redis[redis.Redis.Topology.Replicas[0]];
        var writes = await client.CallsAsync("set");
        replica.Freeze();
        try
        {
            await Assert.ThrowsAsync<NotDurableException>(
                () => commands.EvaluateAsync(RedisScript.FromText("read", "return redis.call('GET', KEYS[1])"), ["read"], []));
            // Redis promises only that WAIT covers the writes of its own connection.
            Assert.True(await client.CallsAsync("set") > writes, "The script wrote nothing before WAIT.");
        }
        finally
        {
            replica.Thaw();
        }
    }

    [Fact]
    public async Task Cancelled_script_does_not_run_after_its_lease_has_passed_to_another_caller()
    {
        await using var direct = await TestClient.ConnectAsync(redis.ConnectionString);
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var client = await TestClient.ConnectAsync(proxy.ConnectionString);
        await RunAsync(client.Commands, "loaded");
        var first = await client.Leases.AcquireAsync("overlap", s_patient);
        var next = client.Leases.AcquireAsync("overlap", s_patient);
        await direct.UntilQueuedAsync("overlap", 1);
        var (network, cancelling) = (new TaskCompletionSource(), new CancellationTokenSource());
        var sent = proxy.Delay("record:{overlap}", network.Task);
        var running = client.Commands.EvaluateAsync(
            GuardedScriptCases.Record, ["record:{overlap}"], ["late"], new() { Leases = [first] }, cancelling.Token);
        await sent;
        await cancelling.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running);

        var releasing = first.DisposeAsync();

        Assert.False(releasing.IsCompleted);
        network.SetResult();
        await using var lease = await next;
        Assert.Equal(1, await direct.Database.ListLengthAsync("record:{overlap}"));
    }

    private static Task<RedisResult> RunAsync(IRedisCommands commands, string resource, LeaseOptions? options = null)
        => commands.EvaluateAsync(GuardedScriptCases.Record, [$"record:{{{resource}}}"], ["entry"],
            new() { Locks = [resource], Durability = options?.Durability, LockOptions = options ?? s_patient });
}
