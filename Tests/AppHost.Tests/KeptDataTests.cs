using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Hosting.Resources;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.AppHost.Tests;

public sealed class KeptDataTests
{
    [Fact]
    public async Task Kept_nodes_accept_the_new_password_of_the_next_run()
    {
        using var directory = new TemporaryDirectory();
        var first = RedisTopology.Create(new RedisTopologyOptions { Replicas = 1, Password = "first" });
        await using (var earlier = await LocalRedis.StartAsync(first, directory.Path))
        {
            await earlier[first.Primary].ExecuteAsync(default, "SET", "kept", "value");
            await earlier[first.Replicas[0]].ExecuteAsync(default, "CONFIG", "REWRITE");
        }
        var options = first.Options with { Password = "second" };
        var second = new RedisTopology(options, (name, _) => first.Nodes.Single(node => node.Name == name).Address);

        await using var later = await LocalRedis.StartAsync(second, directory.Path);

        Assert.Equal("value", await later[second.Replicas[0]].ExecuteAsync(default, "GET", "kept"));
    }

    [Fact]
    public async Task Startup_fails_with_repair_instructions_when_the_primary_has_lost_its_data()
    {
        using var directory = new TemporaryDirectory();
        var folder = Path.Combine(directory.Path, "O'Brien's $HOME");
        var topology = RedisTopology.Create(new RedisTopologyOptions { Replicas = 1 });
        await using (var earlier = await LocalRedis.StartAsync(topology, folder))
        {
            await earlier[topology.Primary].ExecuteAsync(default, "SET", "kept", "value");
            await Eventually.TrueAsync(async () => await earlier[topology.Replicas[0]].ExecuteAsync(default, "GET", "kept") is "value",
                "the replica has the key");
        }
        await PrepareAsync();
        Directory.Delete(Path.Combine(folder, "redis-1", "appendonlydir"), recursive: true);

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(PrepareAsync);
        await Process.RunAsync("sh", ["-c", refusal.Message.Split('\n')[^1]]);

        await using var later = await LocalRedis.StartAsync(topology, folder);
        Assert.Equal("value", await later[topology.Primary].ExecuteAsync(default, "GET", "kept"));

        Task PrepareAsync() => new KeptData(["sh"], folder).CheckAsync("data", default);
    }
}
