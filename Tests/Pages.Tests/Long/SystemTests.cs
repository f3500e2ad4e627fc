using AspireRedis.Harness;
using AspireRedis.Hosting;
using Xunit;
using static AspireRedis.Pages.Tests.Support.PageHost;

namespace AspireRedis.Pages.Tests.Long;

/// <summary>Tests the endpoints for jobs, locks and servers.</summary>
public sealed class SystemTests
{
    [Fact]
    public async Task Servers_and_the_last_failover_are_listed()
    {
        await using var servers = await OwnServers.StartAsync(new RedisTopologyOptions());
        await using var host = await StartAsync(servers.ConnectionString);
        var before = (await host.QueryAsync("servers")).GetProperty("shards")[0].GetProperty("status");
        Assert.Equal(2, before.GetProperty("replicas").GetArrayLength());

        servers.Server.Kill();

        await Eventually.HoldsAsync(async () =>
        {
            var after = await host.QueryAsync("servers");
            var failover = after.GetProperty("failovers").EnumerateArray().Last();
            Assert.Equal(before.Text("primary"), failover.Text("from"));
            Assert.Equal(after.GetProperty("shards")[0].GetProperty("status").Text("primary"), failover.Text("to"));
        }, "the failover is listed");
    }
}
