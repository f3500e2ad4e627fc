using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

public abstract class SharedLeaseCases(IRedisFixture redis) : SharedLeaseTestBase
{
    private static readonly RedisScript s_increment = RedisScript.Load<SharedLeaseCases>("guarded-increment");
    private static readonly RedisScript s_permits = RedisScript.Load<LeaseScript>("permits");

    [Fact]
    public async Task Shared_holders_run_concurrently_and_block_an_exclusive_caller()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var first = await one.SharedLeases.Shared.AcquireAsync("beside", s_once);
        var second = await other.SharedLeases.Shared.AcquireAsync("beside", s_once);

        Assert.Null(await one.SharedLeases.Exclusive.TryAcquireAsync("beside", s_once));
        await first.DisposeAsync();
        Assert.Null(await one.SharedLeases.Exclusive.TryAcquireAsync("beside", s_once));
        await second.DisposeAsync();

        await using var alone = await one.SharedLeases.Exclusive.AcquireAsync("beside", s_once);
        Assert.Null(await other.SharedLeases.Shared.TryAcquireAsync("beside", s_once));
        Assert.Null(await other.SharedLeases.Exclusive.TryAcquireAsync("beside", s_once));
    }

    [Fact]
    public async Task Waiters_are_served_in_order_and_consecutive_readers_get_the_lease_together()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var reading = await one.SharedLeases.Shared.AcquireAsync("order", s_long);
        var writer = one.SharedLeases.Exclusive.AcquireAsync("order", s_long);
        await QueuedAsync(one, "order", 1);
        var readers = new[] { one, other, one }.Select((c, i) => QueueReaderAsync(c, i + 2)).ToArray();
        var behind = await Task.WhenAll(readers);
        var last = other.SharedLeases.Exclusive.AcquireAsync("order", s_long);
        await QueuedAsync(one, "order", 5);

        // New readers must wait behind the writer. Otherwise, the writer might never acquire the lease.
        Assert.Null(await other.SharedLeases.Shared.TryAcquireAsync("order", s_once));

        await reading.DisposeAsync();
        var writing = await writer.WaitAsync(s_bound);
        Assert.DoesNotContain(behind, r => r.Wait.IsCompleted);
        await writing.DisposeAsync();
        var together = await Task.WhenAll(behind.Select(r => r.Wait)).WaitAsync(s_bound);
        Assert.All(together, lease => Assert.True(lease.IsHeld));
        Assert.False(last.IsCompleted);
        foreach (var lease in together)
        {
            await lease.DisposeAsync();
        }
        await (await last.WaitAsync(s_bound)).DisposeAsync();
        await NothingIsLeftAsync(one, "order");

        async Task<(Task<ILease> Wait, int Place)> QueueReaderAsync(TestClient client, int place)
        {
            var wait = client.SharedLeases.Shared.AcquireAsync("order", s_long);
            await Eventually.TrueAsync(async () => await client.Database.ListLengthAsync("{order}:shared:queue") >= place,
                "the reader is queued");
            return (wait, place);
        }
    }

    [Fact]
    public async Task Cancelled_waiter_unblocks_the_waiters_behind_it()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var reading = await client.SharedLeases.Shared.AcquireAsync("give-up", s_long);
        using var cancellation = new CancellationTokenSource();
        var writer = client.SharedLeases.Exclusive.AcquireAsync("give-up", s_long, cancellation.Token);
        await QueuedAsync(client, "give-up", 1);
        var reader = client.SharedLeases.Shared.AcquireAsync("give-up", s_long);
        await QueuedAsync(client, "give-up", 2);

        await cancellation.CancelAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => writer);
        await using var lease = await reader.WaitAsync(s_bound);
        reading.ThrowIfLost();
    }

    [Fact]
    public async Task Readers_share_one_fencing_token_and_each_writer_gets_a_higher_one()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var (shared, exclusive) = (client.SharedLeases.Shared, client.SharedLeases.Exclusive);
        long before, together, after, again;
        await using (var lease = await exclusive.AcquireAsync("tokens", s_once))
        {
            before = lease.FencingToken;
        }
        await using (var first = await shared.AcquireAsync("tokens", s_once))
        await using (var second = await shared.AcquireAsync("tokens", s_once))
        {
            together = first.FencingToken;
            Assert.Equal(together, second.FencingToken);
        }
        await using (var lease = await exclusive.AcquireAsync("tokens", s_once))
        {
            after = lease.FencingToken;
        }
        await using (var lease = await shared.AcquireAsync("tokens", s_once))
        {
            again = lease.FencingToken;
        }
        Assert.True(before < together && together < after && after < again, $"{before} {together} {after} {again}");
    }

    [Fact]
    public async Task Write_with_the_fencing_token_of_a_former_reader_is_rejected_after_a_writer()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var paused = await client.SharedLeases.Shared.AcquireAsync("guarded", s_once);
        Assert.True(await WriteAsync(client, paused, 1));
        await using (var beside = await client.SharedLeases.Shared.AcquireAsync("guarded", s_once))
        {
            Assert.True(await WriteAsync(client, beside, 2));
            Assert.True(await WriteAsync(client, paused, 3));
        }
        // Simulates a paused holder whose lease has expired.
        await client.Database.KeyDeleteAsync(["{guarded}:shared:holders", "{guarded}:shared:permits"]);
        await using var next = await client.SharedLeases.Exclusive.AcquireAsync("guarded", s_once);
        Assert.True(await WriteAsync(client, next, 4));

        Assert.False(await WriteAsync(client, paused, 5));
    }

    [Fact]
    public async Task Shared_lease_is_renewed_and_reports_its_loss_when_the_server_drops_it()
    {
        var clock = new FakeTimeProvider();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        var options = s_once with { Ttl = TimeSpan.FromMinutes(3) };
        await using var lease = await client.SharedLeases.Shared.AcquireAsync("renewed", options);
        // Moves the lease's expiry one second earlier. Otherwise, a renewal in the same millisecond as the acquisition would not change it.
        var holder = await client.Database.SortedSetRandomMemberAsync("{renewed}:shared:holders");
        var first = await client.Database.SortedSetDecrementAsync("{renewed}:shared:holders", holder, 1000);
        // Shortens the expiry of the last fencing token. A renewal must extend the expiry again.
        await client.Database.KeyExpireAsync("{renewed}:shared:fence", TimeSpan.FromMinutes(2));
        clock.Advance(TimeSpan.FromMinutes(1));
        await Eventually.TrueAsync(async () => await EndAsync() > first, "the lease is renewed");
        await Eventually.TrueAsync(() => lease.Remaining > TimeSpan.FromMinutes(2.5), "the client has registered the renewal");
        // The clock must not advance before the next renewal is scheduled. Reading LostToken blocks until then.
        Assert.False(lease.LostToken.IsCancellationRequested);
        Assert.True(await client.Database.KeyTimeToLiveAsync("{renewed}:shared:fence") > TimeSpan.FromMinutes(12));

        await client.Database.KeyDeleteAsync(["{renewed}:shared:holders", "{renewed}:shared:permits"]);

        clock.Advance(TimeSpan.FromMinutes(1));
        await Eventually.TrueAsync(() => lease.LostToken.IsCancellationRequested, "the holder is notified that the lease is lost");

        async Task<double> EndAsync() => (await client.Database.SortedSetRangeByRankWithScoresAsync("{renewed}:shared:holders")).Single()
            .Score;
    }

    [Fact]
    public async Task Acquire_that_is_repeated_after_a_lost_reply_keeps_the_lease_exclusive()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);

        Assert.Equal(1, (int)(await CallAsync(client, "repeated", "acquire", "a.1", "x"))[0]);
        Assert.Equal(1, (int)(await CallAsync(client, "repeated", "acquire", "a.1", "x"))[0]);

        Assert.Null(await client.SharedLeases.Shared.TryAcquireAsync("repeated", s_once));
    }

    [Fact]
    public async Task Expired_lease_is_not_renewed()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await CallAsync(client, "expired", "acquire", "a.1", "x");

        await ExpireAsync(client, "expired");

        Assert.Equal("0", (string?)await CallAsync(client, "expired", "renew", "a.1", "x"));
    }

    [Fact]
    public async Task Waiter_that_never_claims_its_lease_is_removed_with_all_waiters_of_its_process()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var (dead, alive) = (new string('d', 32), new string('a', 32));
        foreach (var owner in new[] { "holder", $"{dead}.1", $"{dead}.2", $"{alive}.1" })
        {
            await CallAsync(client, "unconfirmed", "acquire", owner, "x");
        }
        await CallAsync(client, "unconfirmed", "release", "holder", "x");

        await ExpireAsync(client, "unconfirmed");

        // The reply is the time until the next hand-off times out, or 0 if none is pending.
        Assert.InRange((long)await CallAsync(client, "unconfirmed", "reassign", $"{alive}.1", "x"), 1, 60_000);
        Assert.Equal(1, (int)(await CallAsync(client, "unconfirmed", "acquire", $"{alive}.1", "x"))[0]);
        Assert.Equal(0, (long)await CallAsync(client, "unconfirmed", "reassign", $"{alive}.1", "x"));
    }

    [Fact]
    public async Task Readers_and_writers_in_several_processes_never_overlap()
    {
        var clients = await Task.WhenAll(Enumerable.Range(0, 3).Select(_ => TestClient.ConnectAsync(redis.ConnectionString)));
        int readers = 0, writers = 0, most = 0;
        var violations = new ConcurrentQueue<string>();
        await Task.WhenAll(Enumerable.Range(0, 30).Select(async i =>
        {
            var leases = clients[i % clients.Length].SharedLeases;
            for (var round = 0; round < 5; round++)
            {
                var alone = (i + round) % 5 == 0;
                await using var lease = await (alone ? leases.Exclusive : leases.Shared).AcquireAsync("meeting", s_long);
                if (alone)
                {
                    if (Interlocked.Increment(ref writers) != 1 || Volatile.Read(ref readers) != 0)
                    {
                        violations.Enqueue($"{readers} readers, {writers} writers");
                    }
                    await Task.Yield();
                    Interlocked.Decrement(ref writers);
                }
                else
                {
                    var now = Interlocked.Increment(ref readers);
                    InterlockedMax(ref most, now);
                    if (Volatile.Read(ref writers) != 0)
                    {
                        violations.Enqueue($"{readers} readers, {writers} writers");
                    }
                    await Task.Yield();
                    Interlocked.Decrement(ref readers);
                }
            }
        })).WaitAsync(TimeSpan.FromSeconds(60));
        Assert.Empty(violations);
        Assert.True(most > 1, "the readers never held the lease at the same time");
        await NothingIsLeftAsync(clients[0], "meeting");
        foreach (var client in clients)
        {
            await client.DisposeAsync();
        }
    }

    private static void InterlockedMax(ref int most, int value)
    {
        for (var seen = Volatile.Read(ref most); value > seen;)
        {
            var before = Interlocked.CompareExchange(ref most, value, seen);
            if (before == seen)
            {
                return;
            }
            seen = before;
        }
    }

    /// <summary>Runs one operation of the script, with a TTL and a hand-off timeout of one minute.</summary>
    private static Task<RedisResult> CallAsync(TestClient client, string name, string operation, string owner, string wanted)
        => client.Deployment.EvaluateAsync(s_permits,
            [$"{{{name}}}:shared:holders", $"{{{name}}}:shared:permits", $"{{{name}}}:shared:queue", $"{{{name}}}:shared:fence"],
            [operation, owner, 60_000, 60_000, wanted, 0]);

    /// <summary>Moves the expiry of the only holder into the past.</summary>
    private static async Task ExpireAsync(TestClient client, string name)
    {
        var holders = $"{{{name}}}:shared:holders";
        await client.Database.SortedSetAddAsync(holders, await client.Database.SortedSetRandomMemberAsync(holders), 0);
    }

    private static Task NothingIsLeftAsync(TestClient client, string name) => Eventually.TrueAsync(
        async () => await client.Database.KeyExistsAsync(
            [$"{{{name}}}:shared:queue", $"{{{name}}}:shared:holders", $"{{{name}}}:shared:permits"]) == 0,
            "only the last fencing token is left");

    private static async Task<bool> WriteAsync(TestClient client, ILease lease, int count)
        => (int)await client.Deployment.EvaluateAsync(s_increment, ["guarded-shared:count"], [lease.FencingToken, count]) == 1;
}

[Trait("Speed", "Fast")]
public sealed class SharedLeaseTests(RedisFixture redis) : SharedLeaseCases(redis), IClassFixture<RedisFixture>;

[Collection(SharedClusterCollection.Name)]
[Trait("Speed", "Long")]
public sealed class ClusterSharedLeaseTests(ClusterFixture redis) : SharedLeaseCases(redis);

[Collection(SharedSentinelsCollection.Name)]
[Trait("Speed", "Long")]
public sealed class SentinelSharedLeaseTests(SentinelFixture redis) : SharedLeaseCases(redis);
