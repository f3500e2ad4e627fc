using System.Net;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests the running AppHost's shop from a user's point of view.</summary>
[Collection(nameof(StartedAppHost))]
[Trait("Speed", "Fast")]
public sealed class OrderFlowTests(StartedAppHost host)
{
    [Fact]
    public async Task Last_item_is_sold_once_and_its_order_survives_a_failover()
    {
        await host.PutAsync("last-chair", 1);
        await host.PutAsync("spare-chair", 1);

        var answers = await Task.WhenAll(host.OrderAsync("88", "last-chair"), host.OrderAsync("89", "last-chair"));

        var sold = Assert.Single(answers, answer => answer.Status == HttpStatusCode.Created).Body;
        Assert.Single(answers, answer => answer.Status == HttpStatusCode.Conflict);
        Assert.Equal("replica", sold.GetProperty("durability").GetString());
        var orderId = sold.GetProperty("orderId").GetString()!;
        await host.ConfirmedAsync(orderId);
        await host.MailedAsync(orderId);

        var crashed = StartedAppHost.Property(await host.ReplicatedAsync(), "redis.primary")!;
        await host.CommandAsync("redis", "crash-primary");

        await host.MailedAsync(await host.PlaceAsync("90", "spare-chair"));
        await host.ConfirmedAsync(orderId);
        Assert.Equal(HttpStatusCode.Conflict, (await host.OrderAsync("91", "last-chair")).Status);
        Assert.Equal(0, await host.StockAsync("last-chair"));
        await Eventually.TrueAsync(
            async () => (await host.SpansAsync()).Any(span => span.Name == "redis failover"),
            "the dashboard has received the failover's span", StartedAppHost.Bound);

        // The other tests need all servers.
        await host.CommandAsync(crashed, "start");
        await host.ShownAsync(crashed, node => StartedAppHost.Property(node, "redis.link") == "up");
        await host.ReplicatedAsync();
    }

    [Fact]
    public async Task Endpoints_file_lists_the_address_of_every_resource()
    {
        var path = Path.Combine(host.RunDirectory, "endpoints.env");
        await Eventually.TrueAsync(() => File.Exists(path), "the endpoints file is written", StartedAppHost.Bound);
        var endpoints = (await File.ReadAllLinesAsync(path)).Select(l => l.Split('=', 2)).ToDictionary(p => p[0], p => p[1]);

        Assert.Equal(["CLUSTER_NODES", "DASHBOARD_URL", "INVENTORY_URL", "MAIL_DIR", "METRICS_KEY", "NOTIFICATIONS_URL", "OPERATOR_KEY",
            "ORDERS_URL", "PAGE_URL", "REDIS_ADDRESS", "REDIS_CA_FILE", "REDIS_ENDPOINTMAP", "REDIS_PASSWORD", "REDIS_SERVICE", "REDIS_USER",
            "REDIS_USES_TLS", "SENTINELS"],
            endpoints.Keys.Order(StringComparer.Ordinal));
        Assert.True(OperatingSystem.IsWindows() || File.GetUnixFileMode(path) == (UnixFileMode.UserRead | UnixFileMode.UserWrite));
        Assert.Equal(host.Orders.DefaultRequestHeaders.Authorization!.Parameter, endpoints["OPERATOR_KEY"]);
        Assert.Equal("shop", endpoints["REDIS_SERVICE"]);
        Assert.Equal(3, endpoints["SENTINELS"].Split(',').Length);
        Assert.Equal(host.Dashboard.BaseAddress, new Uri(endpoints["DASHBOARD_URL"]));
        using var http = new HttpClient();
        using var health = await http.GetAsync(new Uri(endpoints["ORDERS_URL"] + "/health"));
        Assert.Equal(HttpStatusCode.OK, health.StatusCode);
    }

    [Fact]
    public async Task Dashboard_shows_every_node_as_healthy_under_its_deployment_with_its_role()
    {
        using var bound = new CancellationTokenSource(StartedAppHost.Bound);
        var nodes = host.App.Services.GetRequiredService<DistributedApplicationModel>().Resources.OfType<IRedisNodeResource>().ToArray();
        Assert.Equal(6, nodes.Length);
        foreach (var node in nodes)
        {
            await host.App.ResourceNotifications.WaitForResourceHealthyAsync(node.Name, WaitBehavior.WaitOnResourceUnavailable,
                bound.Token);
            Assert.Contains(node.Annotations.OfType<ResourceRelationshipAnnotation>(), r => r.Type == "Parent"
                && r.Resource == node.Deployment);
        }

        var deployment = await host.ShownAsync("redis", s => StartedAppHost.Property(s, "redis.sentinels_usable") == "3 of 3, quorum 2");
        var primary = StartedAppHost.Property(deployment, "redis.primary")!;
        await host.ShownAsync(primary, s => s.ResourceType == "Redis primary"
            && StartedAppHost.Property(s, "redis.replicas_in_sync") == "2");
        foreach (var replica in nodes.Where(n => n.FirstRole != RedisRole.Sentinel && n.Name != primary))
        {
            var shown = await host.ShownAsync(replica.Name, s => s.ResourceType == "Redis replica"
                && StartedAppHost.Property(s, "redis.link") == "up");
            Assert.Equal(primary, StartedAppHost.Property(shown, "redis.primary"));
            await host.ShownAsync(replica.Name, s => StartedAppHost.Property(s, "redis.lag") == "less than 1 MiB and 3 s");
        }
        await host.ShownAsync("redis-sentinel-1", s => StartedAppHost.Property(s, "redis.quorum") == "2 of 3 Sentinels, reached");
    }

    [Fact]
    public async Task Seed_command_puts_products_into_stock()
    {
        Assert.Equal("In stock: 100 of chair, 20 of table, 200 of lamp, 3 of sofa.", await host.CommandAsync("inventory-api", "seed"));
        Assert.Equal(3, await host.StockAsync("sofa"));
    }
}
