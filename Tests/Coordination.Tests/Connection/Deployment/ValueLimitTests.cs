using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection.Deployment;

/// <summary>
/// Tests values that exceed <c>proto-max-bulk-len</c>. The server closes the connection of a client that sends such a value.
/// </summary>
[Trait("Speed", "Fast")]
public sealed class ValueLimitTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly byte[] s_long = new byte[2 * 1024 * 1024];

    [Fact]
    public async Task Oversized_value_fails_only_its_own_call()
    {
        await using (var admin = await TestClient.ConnectAsync(redis.ConnectionString))
        {
            await admin.Database.ExecuteAsync("CONFIG", "SET", "proto-max-bulk-len", "1mb");
        }
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var deployment = client.Deployment;
        var closed = 0;
        client.Connection.ConnectionFailed += (_, _) => Interlocked.Increment(ref closed);
        var script = RedisScript.Load<TestClient>("add");

        await RefusedAsync(() => deployment.EvaluateAsync(script, ["long"], [s_long]));
        await using var writer = client.CreateWriter();
        await RefusedAsync(() => writer.EvaluateAsync(script, ["long"], [s_long], Durability.Replica, CancellationToken.None));
        await RefusedAsync(() => new TestChannel(deployment, "long").BroadcastAsync(new Said(new string('x', s_long.Length))));

        await deployment.EvaluateAsync(RedisScript.FromText("length", "return #ARGV[1]"), ["long"], [new byte[1024 * 1024]]);
        Assert.Equal(0, closed);
    }

    private static async Task RefusedAsync(Func<Task> action)
    {
        var thrown = await Assert.ThrowsAsync<RedisServerException>(action);
        Assert.Contains("proto-max-bulk-len", thrown.Message, StringComparison.Ordinal);
    }
}
