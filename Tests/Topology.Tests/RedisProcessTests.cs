using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using StackExchange.Redis;

namespace AspireRedis.Topology.Tests;

public sealed class RedisProcessTests : IDisposable
{
    private static readonly RedisTopologyOptions s_one = new() { Replicas = 0, Sentinels = 0 };
    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task Append_only_file_keeps_data_over_kill_and_restart()
    {
        var topology = RedisTopology.Create(s_one with { Persistence = RedisPersistence.AofAlways, Password = "s3cret" });
        await using var redis = await RedisProcess.StartAsync(topology, topology.Primary, _directory.Path);
        var first = redis.ProcessId;
        Assert.Equal("OK", await redis.ExecuteAsync(default, "SET", "key", "value"));

        redis.Kill();
        Assert.False(redis.IsRunning);
        Assert.False(ProcessTable.Exists(first));
        await redis.RestartAsync();

        Assert.NotEqual(first, redis.ProcessId);
        Assert.Equal("value", await redis.ExecuteAsync(default, "GET", "key"));
        await Assert.ThrowsAsync<RedisServerException>(
            () => redis.Node.Address.ExecuteAsync(new(null, "wrong"), null, default, "PING"));
    }

    [Fact]
    public async Task Stopping_keeps_the_data_only_if_persistence_is_enabled()
    {
        foreach (var (persistence, expected) in new[] { (RedisPersistence.AofEverySecond, "value"), (RedisPersistence.Rdb, "value"),
            (RedisPersistence.None, null) })
        {
            var topology = RedisTopology.Create(s_one with { Persistence = persistence });
            await using var redis = await RedisProcess.StartAsync(topology, topology.Primary,
                Path.Combine(_directory.Path, $"{persistence.GetHashCode()}"));
            await redis.ExecuteAsync(default, "SET", "key", "value");

            await redis.StopAsync();
            await redis.StartAsync();

            Assert.Equal(expected, await redis.ExecuteAsync(default, "GET", "key"));
        }
    }

    [Fact]
    public async Task Frozen_server_does_not_respond_until_it_is_unfrozen()
    {
        var topology = RedisTopology.Create(s_one);
        await using var redis = await RedisProcess.StartAsync(topology, topology.Primary, _directory.Path);

        redis.Freeze();
        var silence = await Assert.ThrowsAsync<TimeoutException>(() => redis.ExecuteAsync(default, "PING"));
        Assert.Contains("did not answer", silence.Message, StringComparison.Ordinal);
        Assert.True(redis.IsRunning);
        redis.Thaw();

        Assert.Equal("PONG", await redis.ExecuteAsync(default, "PING"));
    }

    [Fact]
    public async Task Error_includes_the_log_tail_when_a_server_exits_immediately()
    {
        var topology = RedisTopology.Create(s_one with { ServerSettings = ["no-such-setting 1"] });

        var error = await Assert.ThrowsAsync<StopWaitingException>(() => RedisProcess.StartAsync(topology, topology.Primary,
            _directory.Path));

        Assert.Contains("no-such-setting", error.Message, StringComparison.Ordinal);
        Assert.Contains("redis-1", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Start_fails_when_another_server_already_uses_the_port()
    {
        var port = PortAllocator.Next();
        var topology = RedisTopology.Create(s_one, port);
        await using var redis = await RedisProcess.StartAsync(topology, topology.Primary, Path.Combine(_directory.Path, "a"));

        var error = await Assert.ThrowsAsync<StopWaitingException>(
            () => RedisProcess.StartAsync(topology, topology.Primary, Path.Combine(_directory.Path, "b")));

        Assert.Contains("Address already in use", error.Message, StringComparison.Ordinal);
        Assert.True(redis.IsRunning);
    }
}
