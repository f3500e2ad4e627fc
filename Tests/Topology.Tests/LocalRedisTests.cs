using System.Net.Sockets;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;

namespace AspireRedis.Topology.Tests;

public sealed class LocalRedisTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task Killed_primary_rejoins_as_a_replica_and_roles_survive_a_full_restart()
    {
        // All connections need the password, including those from replicas and Sentinels.
        var topology = RedisTopology.Create(new RedisTopologyOptions { LockNodes = 1, Password = "s3cret" });
        int[] ids;
        RedisNode promoted;
        await using (var redis = await LocalRedis.StartAsync(topology, _directory.Path))
        {
            var first = await redis.CurrentPrimaryAsync();
            Assert.Equal(topology.Primary, first);
            await redis[first].ExecuteAsync(default, "SET", "key", "value");
            Assert.Equal(2L, await redis[first].ExecuteAsync(default, "WAIT", "2", "30000"));

            redis[first].Kill();
            promoted = await redis.WaitForPrimaryOtherThanAsync(first);
            Assert.Equal("value", await redis[promoted].ExecuteAsync(default, "GET", "key"));

            await redis[first].RestartAsync();
            await redis.WaitUntilCompleteAsync();
            Assert.Equal(promoted, await redis.CurrentPrimaryAsync());
            Assert.Contains(
                $"replicaof {promoted.Host} {promoted.Port}",
                File.ReadAllLines(RedisTopology.ConfigurationPath(first, _directory.Path)));

            ids = [.. redis.Processes.Values.Select(p => p.ProcessId)];
            Assert.All(ids, id => Assert.True(ProcessTable.Exists(id)));
        }

        Assert.All(ids, id => Assert.False(ProcessTable.Exists(id)));

        await using var again = await LocalRedis.StartAsync(topology, _directory.Path);
        Assert.Equal(promoted, await again.CurrentPrimaryAsync());
        Assert.Equal("value", await again[promoted].ExecuteAsync(default, "GET", "key"));
    }

    [Fact]
    public async Task Failed_start_leaves_no_process_behind_and_deletes_the_directory()
    {
        // The servers start. The lock node, which starts last, fails because its port is in use.
        var topology = RedisTopology.Create(new RedisTopologyOptions { Replicas = 1, Sentinels = 0, LockNodes = 1 });
        using var otherProgram = new TcpListener(topology.LockNodes[0].Address.EndPoint);
        otherProgram.Start();

        var error = await Assert.ThrowsAsync<StopWaitingException>(() => LocalRedis.StartAsync(topology));

        var directory = Assert.Single(Regex.Matches(error.Message, "End of (.+)/[^/]+/redis.log")).Groups[1].Value;
        Assert.False(Directory.Exists(directory));
        foreach (var server in topology.Servers)
        {
            await Assert.ThrowsAsync<IOException>(() => server.Address.ExecuteAsync(null, null, default, "PING"));
        }
    }

    [Fact]
    public async Task Servers_exit_cleanly_when_stopped_right_after_starting()
    {
        var topology = RedisTopology.Create(new RedisTopologyOptions { Replicas = 1, Sentinels = 0 });
        await using var redis = await LocalRedis.StartAsync(topology, _directory.Path);

        await Task.WhenAll(redis.Processes.Values.Select(process => process.StopAsync()));

        Assert.All(redis.Processes.Values, p => Assert.Equal(0, p.ExitCode));
    }

    [Fact]
    public async Task Primary_is_identified_by_its_reported_role_when_there_are_no_Sentinels()
    {
        var topology = RedisTopology.Create(new RedisTopologyOptions { Replicas = 1, Sentinels = 0 });
        await using var redis = await LocalRedis.StartAsync(topology, _directory.Path);
        Assert.Equal(topology.Primary, await redis.CurrentPrimaryAsync());

        redis[topology.Primary].Kill();
        await redis[topology.Replicas[0]].ExecuteAsync(default, "REPLICAOF", "NO", "ONE");

        Assert.Equal(topology.Replicas[0], await redis.CurrentPrimaryAsync());
    }
}
