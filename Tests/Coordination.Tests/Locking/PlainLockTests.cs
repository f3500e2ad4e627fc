using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Checks a lock that another program takes with SET NX PX, and releases by compare-and-delete.</summary>
public sealed class PlainLockTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const string CompareAndDelete = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Plain_and_own_contenders_lose_no_increment(bool usesNameAsKey)
    {
        const int Rounds = 50;
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var database = client.Database;
        var key = usesNameAsKey ? "mixed" : "mixed:{default}";
        var options = new LeaseOptions { UseNameAsKey = usesNameAsKey, WaitTimeout = Eventually.DefaultBound };

        for (var round = 0; round < Rounds; round++)
        {
            Func<Task>[] contenders = [PlainAsync, PlainAsync, OwnAsync, OwnAsync];
            Random.Shared.Shuffle(contenders);
            await Task.WhenAll(contenders.Select(contend => contend()));
        }

        Assert.Equal(4 * Rounds, (int)await database.StringGetAsync($"{key}:count"));

        async Task PlainAsync()
        {
            var token = $"{Guid.NewGuid()}";
            await Eventually.TrueAsync(() => database.StringSetAsync(key, token, TimeSpan.FromSeconds(30), When.NotExists), "the lock is free");
            await IncrementAsync();
            Assert.Equal(1, (int)await database.ScriptEvaluateAsync(CompareAndDelete, [key], [token]));
        }

        async Task OwnAsync()
        {
            await using var lease = await client.Leases.AcquireAsync("mixed", options);
            await IncrementAsync();
        }

        async Task IncrementAsync()
        {
            var count = (int)await database.StringGetAsync($"{key}:count");
            await database.StringSetAsync($"{key}:count", count + 1);
        }
    }

    [Fact]
    public async Task Waiter_notices_a_release_although_no_message_or_expiry_wakes_it()
    {
        var hour = TimeSpan.FromHours(1);
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync("silent:{default}", "token", hour, When.NotExists);
        var waiting = client.Leases.AcquireAsync("silent", new() { Ttl = hour, WaitTimeout = hour });
        await client.UntilQueuedAsync("silent", 1);

        await client.Database.ScriptEvaluateAsync(CompareAndDelete, ["silent:{default}"], ["token"]);

        await using var lease = await waiting.WaitAsync(Eventually.DefaultBound);
    }
}
