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
    public async Task Startup_fails_with_repair_instructions_when_the_primary_has_lost_its_data()
    {
        using var directory = new TemporaryDirectory();
        var topology = RedisTopology.Create(new RedisTopologyOptions { Replicas = 1 });
        await using (var earlier = await LocalRedis.StartAsync(topology, directory.Path))
        {
            await earlier[topology.Primary].ExecuteAsync(default, "SET", "kept", "value");
            await Eventually.TrueAsync(async () => await earlier[topology.Replicas[0]].ExecuteAsync(default, "GET", "kept") is "value",
                "the replica has the key");
        }
        await PrepareAsync();
        Directory.Delete(Path.Combine(directory.Path, "redis-1", "appendonlydir"), recursive: true);

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(PrepareAsync);
        using var command = Process.Start("sh", ["-c", refusal.Message.Split('\n')[^1]]);
        await command.WaitForExitAsync();

        await using var later = await LocalRedis.StartAsync(topology, directory.Path);
        Assert.Equal("value", await later[topology.Primary].ExecuteAsync(default, "GET", "kept"));

        Task PrepareAsync() => new KeptData(["sh"], directory.Path).CheckAsync("data", default);
    }
}
