using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Shop.Tests.Notifications;

public sealed class LateWorkerTests
{
    [Fact]
    public async Task Email_is_sent_if_the_worker_first_starts_after_the_retention_period()
    {
        var topology = RedisTopology.Create(new RedisTopologyOptions { Replicas = 0, Sentinels = 0 }.ForShop());
        await using var redis = await LocalRedis.StartAsync(topology);
        await using var deployment = await RedisDeployment.ConnectAsync(topology.ConnectionString);
        await using var shop = new LocalShop(topology.ConnectionString, HostedService.Options(_ => { }));
        await shop.Inventory[0].StartAsync();
        await shop.Orders[0].StartAsync();
        var groups = shop.Orders[0].Get<IConsumerGroups>();
        await Eventually.TrueAsync(async () => await groups.DescribeAsync(ShopSystem.Mails, "mailers") is not null, "the group exists");
        await shop.Inventory[0].Http.PutProductAsync("chair", stock: 1);
        using var placed = await shop.Orders[0].Http.PostAsJsonAsync("/orders", OrderRequest.For("chair"));
        await Eventually.TrueAsync(async () => await groups.DescribeAsync(ShopSystem.Mails, "mailers") is { Lag: 1 }, "the email waits");

        await new StreamTrimmer(deployment).TrimAsync("email_stream:{orders:0}", retentionPeriod: TimeSpan.Zero);
        await shop.Notifications[0].StartAsync();

        await Eventually.TrueAsync(() => Directory.GetFiles(shop.MailDirectory, "*.eml").Length == 1, "the email is sent");
    }
}
