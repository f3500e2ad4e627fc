using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Regions.Tests.Agent;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Regions.Tests.Backups;

public sealed class FailedRestoreTests : OwnRegionsTests
{
    [Fact]
    public async Task Failed_restore_keeps_the_region_closed_until_it_is_repeated()
    {
        var (client, inA, _) = await Regions.ActivateAsync();
        var primary = Regions[A].Topology.Primary;
        var operation = Regions.CreateOperator(A);
        await Regions.ExecuteAsync(A, primary, "FLUSHALL");
        await Eventually.TrueAsync(
            async () => await Regions.ExecuteAsync(A, primary, "GET", WritePermit.Key) is not null, "the empty region is active");
        await using var first = await OwnServers.StartAsync();
        await using var dying = first.Server.Node.Address.Link(null, first.Redis.Topology.Tls);
        await dying.PipelineAsync(default, [.. Enumerable.Range(0, 2000).Select(i => new object[] { "SET", i, i })]);

        var failure = await Assert.ThrowsAsync<RegionException>(
            () => operation.RestoreAsync(dying, new RestoreTests.AfterEachPage(first.Server.Kill)));

        Assert.True(failure.IsChanged);
        await AgentHealthTests.UntilAsync(inA, HealthStatus.Degraded, "only a part of a backup");
        await Assert.ThrowsAsync<RegionNotActiveException>(() => client.WriteAsync());
        await Assert.ThrowsAsync<RegionException>(() => operation.ResumeAsync(A));

        await using var second = await OwnServers.StartAsync();
        await using var loaded = second.Server.Node.Address.Link(null, second.Redis.Topology.Tls);
        await loaded.ExecuteAsync(default, "RPUSH", RegionClient.List, "restored");
        await operation.RestoreAsync(loaded);

        await SharedRegions.AcceptsAsync(client);
        Assert.Equal("restored", (await Regions.NumbersAsync(A))[0]);
        Assert.Empty((object?[])(await Regions.ExecuteAsync(A, primary, "KEYS", "[0-9]*"))!);
    }
}
