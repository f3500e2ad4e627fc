using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests leases that are acquired and released concurrently. The library sends such calls to the server in groups.</summary>
public sealed class LeaseGroupTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly LeaseOptions s_noWait = new() { WaitTimeout = TimeSpan.Zero };

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Concurrent_acquisitions_are_batched_into_fewer_commands()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using (await client.Leases.AcquireAsync("many:warm"))
        {
        }
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");
        // The long TTL prevents renewals, which would affect the number of calls.
        var options = new LeaseOptions { Ttl = TimeSpan.FromMinutes(5) };
        var leases = await Task.WhenAll(Enumerable.Range(0, 500).Select(i => client.Leases.AcquireAsync($"many:{i}", options)));
        Assert.Equal(500, leases.Select(l => l.Resource).Distinct().Count());
        foreach (var lease in leases)
        {
            Assert.Equal($"{lease.Owner}:{lease.FencingToken}", (string?)await client.Database.StringGetAsync(LeaseKeys.Of(lease.Resource).Lease));
        }
        await Task.WhenAll(leases.Select(l => l.DisposeAsync().AsTask()));
        Assert.InRange(await client.CallsAsync("evalsha"), 1, 500);
        foreach (var lease in leases)
        {
            Assert.False(await client.Database.KeyExistsAsync(LeaseKeys.Of(lease.Resource).Lease));
        }
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Only_one_of_several_concurrent_callers_gets_the_same_lease()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var last = 0L;
        for (var round = 0; round < 5; round++)
        {
            var won = (await Task.WhenAll(Enumerable.Range(0, 100).Select(_ => client.Leases.TryAcquireAsync("same", s_noWait))))
                .OfType<ILease>().ToList();
            var lease = Assert.Single(won);
            Assert.True(lease.FencingToken > last);
            last = lease.FencingToken;
            await lease.DisposeAsync();
        }
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Rejected_acquisition_does_not_fail_the_others_in_its_batch()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.ListRightPushAsync("refused:25:{default}", "not a lease");
        var attempts = Enumerable.Range(0, 50).Select(i => client.Leases.TryAcquireAsync($"refused:{i}", s_noWait)).ToList();
        await Assert.ThrowsAsync<RedisServerException>(() => attempts[25]);
        attempts.RemoveAt(25);
        foreach (var lease in await Task.WhenAll(attempts))
        {
            // This also applies to the leases that the group acquired before the one that failed.
            Assert.Equal($"{lease!.Owner}:{lease!.FencingToken}", (string?)await client.Database.StringGetAsync(LeaseKeys.Of(lease!.Resource).Lease));
            await lease.DisposeAsync();
            Assert.False(await client.Database.KeyExistsAsync(LeaseKeys.Of(lease.Resource).Lease));
        }
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Batched_acquisition_works_after_the_script_cache_is_flushed()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        for (var round = 0; round < 3; round++)
        {
            await client.Database.ExecuteAsync("SCRIPT", "FLUSH");
            var leases = await Task.WhenAll(Enumerable.Range(0, 50).Select(i => client.Leases.AcquireAsync($"forgotten:{i}")));
            await client.Database.ExecuteAsync("SCRIPT", "FLUSH");
            await Task.WhenAll(leases.Select(l => l.DisposeAsync().AsTask()));
            Assert.Equal(0, await client.Database.KeyExistsAsync([.. leases.Select(l => LeaseKeys.Of(l.Resource).Lease)]));
        }
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Free_leases_of_one_call_are_read_together_and_released_together()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        string[] names = [.. Enumerable.Range(0, 20).Select(i => $"together:{i}")];
        await client.Database.ExecuteAsync("CONFIG", "RESETSTAT");

        var tokens = await RunTogetherAsync(client, [.. names.Select(name => ("acquire", name, "a"))]);
        await RunTogetherAsync(client, [.. names.Select((name, i) => ("release", name, $"a:{tokens[i]}"))]);

        int[] calls = await Task.WhenAll(client.CallsAsync("get"), client.CallsAsync("mget"), client.CallsAsync("time"), client.CallsAsync("del"));
        Assert.Equal([0, 2, 1, 1], calls);
        Assert.Equal(0, await client.Database.KeyExistsAsync([.. names.Select(name => LeaseKeys.Of(name).Lease)]));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Calls_for_the_same_lease_in_one_group_see_each_other()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var token = (await RunTogetherAsync(client, ("acquire", "seen", "a"), ("acquire", "unrelated", "a")))[0];

        var replies = await RunTogetherAsync(
            client, ("acquire", "seen", "b"), ("release", "seen", $"a:{token}"), ("acquire", "seen", "c"), ("acquire", "seen", "b"));

        Assert.Equal(0, AcquireReply.Read(replies[0]).QueuePosition);
        Assert.Null(AcquireReply.Read(replies[2]).FencingToken);
        Assert.True(AcquireReply.Read(replies[3]).FencingToken > (long)token);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Call_in_a_group_neither_overtakes_a_waiter_nor_releases_the_lease_of_another()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.SortedSetAddAsync(LeaseKeys.Of("awaited").Queue, "waiter", 1);
        await client.Database.StringSetAsync(LeaseKeys.Of("taken-over").Lease, "b:2");

        var replies = await RunTogetherAsync(client, ("acquire", "awaited", "a"), ("acquire", "beside", "a"));
        await RunTogetherAsync(client, ("release", "taken-over", "a:1"), ("release", "beside", $"a:{replies[1]}"));

        Assert.Equal(1, AcquireReply.Read(replies[0]).QueuePosition);
        Assert.Equal("b:2", await client.Database.StringGetAsync(LeaseKeys.Of("taken-over").Lease));
        Assert.False(await client.Database.KeyExistsAsync(LeaseKeys.Of("beside").Lease));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Lease_that_the_Redis_user_may_not_use_fails_only_its_own_call()
    {
        var login = await redis.Redis.AddUserAsync(new RedisAccessRules("grouped").Locks("allowed:"));
        await using var client = await TestClient.ConnectAsync($"{redis.ConnectionString},{login}");
        var names = Enumerable.Range(0, 50).Select(i => i == 25 ? "forbidden" : $"allowed:{i}");

        var attempts = names.Select(name => client.Leases.TryAcquireAsync(name, s_noWait)).ToList();

        await Assert.ThrowsAnyAsync<RedisException>(() => attempts[25]);
        attempts.RemoveAt(25);
        var leases = await Task.WhenAll(attempts);
        await Task.WhenAll(leases.Select(lease => lease!.DisposeAsync().AsTask()));
        Assert.Equal(0, await client.Database.KeyExistsAsync([.. leases.Select(lease => LeaseKeys.Of(lease!.Resource).Lease)]));
    }

    [Fact]
    public async Task Every_call_in_a_batch_fails_when_Redis_is_unavailable()
    {
        await using var server = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(server.ConnectionString);
        server.Server.Kill();
        var attempts = Enumerable.Range(0, 50).Select(i => client.Leases.TryAcquireAsync($"gone:{i}", s_noWait)).ToList();
        foreach (var attempt in attempts)
        {
            await Assert.ThrowsAnyAsync<RedisException>(() => attempt.WaitAsync(TimeSpan.FromSeconds(30)));
        }
        await server.Server.StartAsync();
        foreach (var lease in await Task.WhenAll(Enumerable.Range(0, 50).Select(i => client.Leases.AcquireAsync($"gone:{i}"))))
        {
            await lease.DisposeAsync();
        }
    }

    private static Task<RedisResult> RunTogetherAsync(TestClient client, params (string Operation, string Name, string Holder)[] calls)
    {
        var keys = calls.Select(call => LeaseKeys.Of(call.Name)).SelectMany(of => new[] { of.Lease, of.Queue, of.Fence });
        var arguments = calls.SelectMany(call => new RedisValue[] { call.Operation, call.Holder, 30_000, 30_000 });
        return client.Deployment.EvaluateAsync(RedisScript.Load<LeaseScript>("lease"), [.. keys], [.. arguments]);
    }
}
