using System.Diagnostics;
using System.Net;
using System.Text.Json;
using AspireRedis.Chaos.Checking;
using AspireRedis.Chaos.Regions;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Tool;

namespace AspireRedis.Chaos.Tests.Regions;

/// <summary>Tests the shop in two regions, including the operators' tool.</summary>
[Collection(WholeMachineCollection.Name)]
[Trait("Speed", "Long")]
public sealed class RegionShopTests : IDisposable
{
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(1);

    private readonly TemporaryDirectory _directory = new();
    private readonly HttpClient _http = ShopKeys.NewClient(timeout: TimeSpan.FromSeconds(20));

    public void Dispose()
    {
        _http.Dispose();
        _directory.Dispose();
    }

    [Fact]
    public async Task Shop_in_the_standby_region_starts_selling_after_promotion_without_a_restart()
    {
        await using var shop = await TwoRegionShop.StartAsync(_directory.Path, TimeSpan.FromMilliseconds(20), Durability.Replica,
            automatic: false, CancellationToken.None);
        var (us, eu) = (shop[TwoRegionShop.FirstActive], shop[TwoRegionShop.FirstStandby]);
        var configuration = Path.Combine(_directory.Path, "regions.json");
        await File.WriteAllTextAsync(configuration, JsonSerializer.Serialize(shop.Regions.ConfigurationOf(eu.Name, control: true)));
        await _http.PutProductAsync("chair", stock: 20, inventory: us.Inventory.Address);
        var before = await PlacedAsync(us, "before");
        await MailedAsync(shop, before);
        // If the other region had to confirm the order again, its email would get the same Message-ID.
        Assert.Contains(await StateReader.MailsAsync(shop.MailDirectory), m => m.MessageId == $"{before}-confirmed@example.org");

        // The standby must reject orders and product changes.
        await RefusesAsync(eu, "us");
        using (var put = await _http.PutAsJsonAsync(new Uri(eu.Inventory.Address, "/products/lamp"),
            new { name = "lamp", price = 1 }))
        {
            Assert.Equal(HttpStatusCode.ServiceUnavailable, put.StatusCode);
        }
        Assert.Equal(("eu", "us", "Healthy"), await HealthAsync(eu));
        Assert.Equal(("us", "us", "Healthy"), await HealthAsync(us));
        await Eventually.HoldsAsync(() => ServesMetricsOfAlertsAsync(us), "the agent serves the metrics that the alerts use", s_bound);

        // An order with durability level "region" succeeds only while the standby is available.
        await Eventually.HoldsAsync(
            async () =>
            {
                using var durable = await OrderAsync(us, "durable", "region");
                Assert.Equal(HttpStatusCode.Created, durable.StatusCode);
                Assert.Equal("region", (await durable.Content.ReadFromJsonAsync<JsonElement>()).GetProperty("durability").GetString());
            },
            "the standby has an order", s_bound);
        foreach (var server in eu.Redis.Topology.Servers)
        {
            eu.Redis[server].Kill();
        }
        using (var away = await OrderAsync(us, "asks", "region"))
        {
            Assert.Equal(HttpStatusCode.ServiceUnavailable, away.StatusCode);
            Assert.NotNull(away.Headers.RetryAfter);
        }
        // A repeated request with the same idempotency key, but without this level, must succeed.
        var asked = await PlacedAsync(us, "asks");
        using (var replayed = await OrderAsync(us, "asks", "region"))
        {
            Assert.Equal(HttpStatusCode.ServiceUnavailable, replayed.StatusCode);
        }
        await eu.StartAsync(CancellationToken.None);
        await Eventually.HoldsAsync(
            async () =>
            {
                using var again = await OrderAsync(us, "asks", "region");
                Assert.Equal(HttpStatusCode.Created, again.StatusCode);
                Assert.Equal(asked, (await again.Content.ReadFromJsonAsync<JsonElement>()).GetProperty("orderId").GetString());
            },
            "the standby has the order", s_bound);
        await Eventually.TrueAsync(() => IsInSyncAsync("eu"), "eu is in sync", s_bound);

        // The tool must reject these commands, because the active region is still available.
        var status = await ToolAsync("status", "--json");
        Assert.Equal((ExitCode.Success, "us", true), (status.Exit, status.Json.GetProperty("activeRegion").GetString(),
            status.Json.GetProperty("healthy").GetBoolean()));
        Assert.Equal(ExitCode.Failed, (await ToolAsync("promote", "eu", "--yes", "--json")).Exit);
        Assert.Equal(ExitCode.Failed, (await ToolAsync("promote", "us", "--yes", "--json")).Exit);
        Assert.Equal(ExitCode.InvalidArguments, (await ToolAsync("promote", "asia", "--yes", "--json")).Exit);
        await PlacedAsync(us, "still");

        // Kills the active region, and promotes the standby.
        var processes = eu.Services.Select(s => s.ProcessId).ToList();
        await Eventually.TrueAsync(() => IsInSyncAsync("eu"), "eu is in sync", s_bound);
        us.Kill();
        await Eventually.TrueAsync(
            async () => (await ToolAsync("status", "--json")).Json.GetProperty("leaseHolder").ValueKind == JsonValueKind.Null,
            "the lease has expired", s_bound);
        var refused = await RunAsync(["promote", "--json"], "us\n");
        Assert.Equal((ExitCode.Failed, false), (refused.Exit, refused.Json.GetProperty("changed").GetBoolean()));
        Assert.Contains("behind the last renewal of the lease of us", refused.Progress, StringComparison.Ordinal);
        await RefusesAsync(eu, "us");

        var promoted = await RunAsync(["promote", "--json"], "eu\n");
        var since = Stopwatch.GetTimestamp();
        Assert.Equal((ExitCode.Success, "eu"), (promoted.Exit, promoted.Json.GetProperty("region").GetString()));
        var after = await PlacedAsync(eu, "after");
        var begun = Stopwatch.GetElapsedTime(since);
        Console.WriteLine($"Promoted in {promoted.Json.GetProperty("durationSeconds").GetDouble():0.000} s, first order {begun.TotalSeconds:0.000} s later.");
        await MailedAsync(shop, after);
        await ConfirmedAsync(eu, before);
        Assert.Equal(processes, eu.Services.Select(s => s.ProcessId));
        Assert.Equal(("eu", "eu", "Healthy"), await HealthAsync(eu));

        // The lost region returns with its old data. It must reject all orders.
        await us.StartAsync(CancellationToken.None, withAgent: false);
        for (var i = 0; i < 10; i++)
        {
            Assert.False(await IsAcceptedAsync(us, $"stale-{i}"));
        }
        // The restarted server must have all of its old writes. The service may need a moment to connect to the server.
        await Eventually.HoldsAsync(
            async () => Assert.Equal(HttpStatusCode.OK, (await _http.GetAsync(new Uri(us.Inventory.Address, "/products/chair"))).StatusCode),
            "us has its old data", s_bound);
        await us.StartAsync(CancellationToken.None);
        await Eventually.HoldsAsync(() => RefusesAsync(us, "eu"), "region us reports eu as active before it replicates", s_bound);
        // The agent may have made the region a standby already. Otherwise, the operator runs a failback.
        Assert.Equal(ExitCode.Failed, (await ToolAsync("failback", "us", "--file", configuration, "--json")).Exit);
        var attempt = 0;
        await Eventually.TrueAsync(
            async () => (await ToolAsync("failback", "us", "--file", Path.Combine(_directory.Path, $"only-in-us-{attempt++}.ndjson"), "--json")).Exit == ExitCode.Success || await IsInSyncAsync("us"),
            "us is a standby again", TimeSpan.FromMinutes(2));
        await Eventually.HoldsAsync(() => RefusesAsync(us, "eu"), "region us reports eu as active", TimeSpan.FromMinutes(2));
        await PlacedAsync(eu, "last");

        // Switches back in a planned switch. A browser stays connected to the previously active region, which shows the replicated stock.
        await Eventually.TrueAsync(() => IsInSyncAsync("us"), "us is in sync", s_bound);
        await using var browser = await LiveStream.OpenAsync(_http, new Uri(eu.Inventory.Address, "/product-stream").ToString());
        await browser.WaitForAsync(b => b.StocksOf("chair").Count > 0, "the browser receives the stock");
        (int Exit, JsonElement Json, string Progress) switched = default;
        await Eventually.TrueAsync(async () => (switched = await ToolAsync("switch", "--json")).Exit == ExitCode.Success, "the switch succeeds", s_bound);
        Console.WriteLine($"Switched: writes were delayed for {switched.Json.GetProperty("heldSeconds").GetDouble():0.000} s.");
        Assert.Equal("us", switched.Json.GetProperty("region").GetString());
        var stock = browser.StocksOf("chair")[^1];
        await PlacedAsync(us, "home");
        await browser.WaitForAsync(b => b.StocksOf("chair").Contains(stock - 1), "the browser receives the reduced stock");
        await RefusesAsync(eu, "us");

        async Task<bool> IsInSyncAsync(string region)
            => (await ToolAsync("status", "--json")).Json.GetProperty("regions").EnumerateArray()
                .Any(r => r.GetProperty("name").GetString() == region && r.GetProperty("inSync").GetBoolean());

        Task<(int Exit, JsonElement Json, string Progress)> ToolAsync(params string[] arguments) => RunAsync(arguments, "");

        Task<(int Exit, JsonElement Json, string Progress)> RunAsync(string[] arguments, string input)
            => RegionToolAsync([.. arguments, "--config", configuration], input);
    }

    private static async Task<(int Exit, JsonElement Json, string Progress)> RegionToolAsync(string[] arguments, string input)
    {
        using var output = new StringWriter();
        using var progress = new StringWriter();
        var exit = await CommandLine.RunAsync(["region", .. arguments], new StringReader(input), output, progress);
        return (exit, JsonElement.Parse(output.ToString() is { Length: > 0 } json ? json : "{}"), progress.ToString());
    }

    private static async Task ServesMetricsOfAlertsAsync(RegionSite site)
    {
        var alerts = await File.ReadAllTextAsync(Path.Combine(Repository.Root, "deploy", "compose", "prometheus", "alerts.yaml"));
        var names = alerts.Split(' ', '(', ')', '[', '\n').Where(word => word.StartsWith("redis_region_", StringComparison.Ordinal));
        var metrics = await site.Agent.Http.GetStringAsync(new Uri("/metrics", UriKind.Relative));
        Assert.NotEmpty(names);
        Assert.All(names, name => Assert.Matches($"(?m)^{name}{{.*redis_region=\"{site.Name}\"", metrics));
    }

    /// <summary>Places an order. Repeats the request with the same idempotency key until it succeeds.</summary>
    private async Task<string> PlacedAsync(RegionSite site, string user)
    {
        string? orderId = null;
        await Eventually.HoldsAsync(
            async () =>
            {
                using var response = await OrderAsync(site, user);
                Assert.True(response.StatusCode == HttpStatusCode.Created,
                    $"{response.StatusCode} {await response.Content.ReadAsStringAsync()}");
                orderId = (await response.Content.ReadFromJsonAsync<JsonElement>()).GetProperty("orderId").GetString();
            },
            $"{site.Name} accepts an order", s_bound);
        return orderId!;
    }

    private async Task<bool> IsAcceptedAsync(RegionSite site, string user)
    {
        try
        {
            using var response = await OrderAsync(site, user);
            return response.IsSuccessStatusCode;
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException)
        {
            // The service has not started yet.
            return false;
        }
    }

    private async Task<HttpResponseMessage> OrderAsync(RegionSite site, string user, string? durability = null)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, new Uri(site.Orders.Address, "/orders"))
        {
            Content = JsonContent.Create(new
            {
                userId = user, email = $"{user}@example.org", lines = new[] { new { sku = "chair", quantity = 1 } },
            }),
        };
        request.Headers.Add("Idempotency-Key", IdempotencyKey.Of(user));
        if (durability is not null)
        {
            request.Headers.Add("Durability", durability);
        }
        return await _http.SendAsync(request);
    }

    private async Task RefusesAsync(RegionSite site, string active)
    {
        using var refused = await OrderAsync(site, "refused");
        Assert.Equal(HttpStatusCode.ServiceUnavailable, refused.StatusCode);
        Assert.NotNull(refused.Headers.RetryAfter);
        var problem = await refused.Content.ReadFromJsonAsync<JsonElement>();
        Assert.Equal(active, problem.GetProperty("activeRegion").GetString());
        Assert.Contains(active, problem.GetProperty("detail").GetString(), StringComparison.Ordinal);
    }

    private async Task<(string? Region, string? Active, string? Status)> HealthAsync(RegionSite site)
    {
        var health = await _http.GetFromJsonAsync<JsonElement>(new Uri(site.Orders.Address, "/health"));
        var region = health.GetProperty("checks").GetProperty("region");
        var data = region.GetProperty("data");
        return (data.GetProperty("region").GetString(), data.GetProperty("active").GetString(), region.GetProperty("status").GetString());
    }

    private Task ConfirmedAsync(RegionSite site, string orderId) => Eventually.TrueAsync(
        async () => (await _http.GetFromJsonAsync<JsonElement>(new Uri(site.Orders.Address, $"/orders/{orderId}"))).GetProperty("status")
            .GetString() == "confirmed", $"{orderId} is confirmed", s_bound);

    private static Task MailedAsync(TwoRegionShop shop, string orderId) => Eventually.TrueAsync(
        () => Directory.EnumerateFiles(shop.MailDirectory, "*.eml").Count(f => File.ReadAllText(f).Contains(orderId, StringComparison.Ordinal)) == 1,
        $"exactly one email about order {orderId} is sent", s_bound);
}
