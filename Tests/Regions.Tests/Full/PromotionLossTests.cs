using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Full;

public sealed class PromotionLossTests
{
    private const string Lost = "lost";
    private const string Standby = "standby";

    [Fact]
    public async Task Lagging_standby_region_is_promoted_only_if_the_operator_accepts_data_loss()
    {
        // The standby region is a single server without data, and the active region does not respond.
        await using var own = await OwnServers.StartAsync(new() { Replicas = 0, ServiceName = Standby, Password = "secret", LockNodes = 3 });
        var topology = own.Redis.Topology;
        await using var operation = new RegionOperator(new RegionOptions
        {
            Name = Standby,
            Witnesses = string.Join(';', topology.LockNodes.Select(topology.ConnectionStringOf)),
            Regions =
            {
                new RegionDefinition { Name = Lost, ConnectionString = $"127.0.0.1:1,serviceName={Lost},password=other", Servers = "127.0.0.1:2" },
                new RegionDefinition { Name = Standby, ConnectionString = own.ConnectionString, Servers = $"{topology.Primary.Address}" },
            },
        });
        await Eventually.HoldsAsync(() => operation.Witnesses.WriteAsync(new RegionPermit(Lost, 7), default), "the witnesses respond");

        await Eventually.HoldsAsync(async () =>
        {
            var refused = await Assert.ThrowsAsync<RegionException>(() => operation.PromoteAsync(Standby));
            Assert.Contains("is not in sync", refused.Message, StringComparison.Ordinal);
        }, "the promotion is rejected");
        Assert.Null(await own.Server.ExecuteAsync(default, "GET", RegionPermit.LastKey));

        await Eventually.HoldsAsync(() => operation.PromoteAsync(Standby, acceptLoss: true), "the standby is promoted");
        Assert.StartsWith($"{Standby} ", (string)(await own.Server.ExecuteAsync(default, "GET", RegionPermit.LastKey))!, StringComparison.Ordinal);
    }
}
