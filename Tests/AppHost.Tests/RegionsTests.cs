using System.Net;
using System.Text.Json;
using System.Text.RegularExpressions;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Testing;
using AspireRedis.Harness;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests the AppHost with two regions.</summary>
[Trait("Speed", "Long")]
public sealed class RegionsTests
{
    [Fact]
    public Task Standby_region_rejects_orders_until_it_is_promoted()
        => AssertTakesOverAsync(RedisMode.Executable);

    internal static async Task AssertTakesOverAsync(string mode)
    {
        using var bound = new CancellationTokenSource(TimeSpan.FromMinutes(12));
        using var directory = new TemporaryDirectory();
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.AppHost>(
            [$"--Redis:Mode={mode}", "--Redis:Regions=true", $"--Run:Directory={directory.Path}", "--no-dashboard"], bound.Token);
        await using var app = await builder.BuildAsync(bound.Token);
        await app.StartAsync(bound.Token);
        var path = Path.Combine(directory.Path, "endpoints.env");
        await Eventually.TrueAsync(() => File.Exists(path), "the endpoints file is written", TimeSpan.FromMinutes(8));
        var endpoints = (await File.ReadAllLinesAsync(path, bound.Token)).Select(l => l.Split('=', 2)).ToDictionary(p => p[0], p => p[1]);
        Assert.Equal(3, endpoints["SENTINELS"].Split(',').Length);
        Assert.True(OperatingSystem.IsWindows() || File.GetUnixFileMode(Path.Combine(directory.Path, "regions.json"))
            == (UnixFileMode.UserRead | UnixFileMode.UserWrite));

        using var http = new HttpClient { DefaultRequestHeaders = { Authorization = new("Bearer", endpoints["OPERATOR_KEY"]) } };
        await http.PutProductAsync("chair", stock: 5, inventory: new Uri(endpoints["INVENTORY_URL"]));
        string? named = null;
        Assert.Equal(HttpStatusCode.Created, await OrderAsync("ORDERS_URL", "1"));
        Assert.Equal(HttpStatusCode.ServiceUnavailable, await OrderAsync("ORDERS_URL_STANDBY", "2"));
        Assert.Equal("us", named);
        Assert.StartsWith("us is active, epoch ", (await CommandAsync("redis-regions", "status")).Message, StringComparison.Ordinal);
        Assert.False((await CommandAsync("redis-regions", "promote")).Success);
        await RowsShowAsync("ORDERS_URL", failovers: 0);

        // Simulates the loss of the active region: all its Redis servers crash at the same time, and its agent stops.
        await Task.WhenAll(new[] { "redis-1", "redis-2" }.Select(async server => Assert.True((await CommandAsync(server, "crash")).Success)));
        await app.ResourceCommands.ExecuteCommandAsync("region-agent-us", KnownResourceCommands.StopCommand, bound.Token);
        await app.ResourceNotifications.WaitForResourceAsync("redis-regions",
            e => e.Snapshot.Commands.Any(c => c.Name == "promote" && c.State == ResourceCommandState.Enabled), bound.Token);
        var promoted = await CommandAsync("redis-regions", "promote");
        Assert.True(promoted.Success, promoted.Message);
        Assert.StartsWith("eu is the active region", promoted.Message, StringComparison.Ordinal);
        await Eventually.HoldsAsync(async () => Assert.Equal(HttpStatusCode.Created, await OrderAsync("ORDERS_URL_STANDBY", "2")),
            "the standby accepts orders", StartedAppHost.Bound);
        await app.ResourceNotifications.WaitForResourceAsync("redis-eu",
            e => e.Snapshot.Properties.Any(p => p.Name == "redis.primary" && p.Value is "redis-eu-1"), bound.Token);
        await RowsShowAsync("ORDERS_URL_STANDBY", failovers: 1);

        // The lost servers return with their old data, which may contain writes that the other region never received.
        foreach (var resource in new[] { "redis-1", "redis-2", "region-agent-us" })
        {
            await app.ResourceCommands.ExecuteCommandAsync(resource, KnownResourceCommands.StartCommand, bound.Token);
        }
        await app.ResourceNotifications.WaitForResourceAsync("redis-regions",
            e => e.Snapshot.Commands.Any(c => c.Name == "failback" && c.State == ResourceCommandState.Enabled), bound.Token);
        var said = "";
        await Eventually.TrueAsync(
            async () =>
            {
                var back = await CommandAsync("redis-regions", "failback");
                said = back.Message ?? "";
                return back.Success;
            },
            "region us is a standby again", StartedAppHost.Bound);
        Assert.StartsWith("us is a standby again", said, StringComparison.Ordinal);
        var file = Regex.Match(said, @" are in (.+?)\. ").Groups[1].Value;
        Assert.True(File.Exists(file), said);
        File.Delete(file);
        await app.ResourceNotifications.WaitForResourceAsync("redis-regions",
            e => e.Snapshot.Properties.Any(p => p.Name == "redis.region.standby" && p.Value is "us, in sync"), bound.Token);

        var switched = await CommandAsync("redis-regions", "switch");
        Assert.True(switched.Success, switched.Message);
        Assert.StartsWith("us is the active region", switched.Message, StringComparison.Ordinal);
        await Eventually.HoldsAsync(async () => Assert.Equal(HttpStatusCode.Created, await OrderAsync("ORDERS_URL", "3")),
            "region us accepts orders again", StartedAppHost.Bound);
        Assert.Equal(HttpStatusCode.ServiceUnavailable, await OrderAsync("ORDERS_URL_STANDBY", "4"));
        Assert.Equal("us", named);
        await RowsShowAsync("ORDERS_URL", failovers: 2);

        async Task RowsShowAsync(string activeOrders, int failovers)
        {
            await app.ShowsAsync("redis-group-mailers", $@"^redis-regions \| Healthy \| lag 0.*{endpoints[activeOrders]}/operations/");
            await app.ShowsAsync("redis-failovers", $"failovers {failovers}");
        }

        async Task<HttpStatusCode> OrderAsync(string endpoint, string user)
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, $"{endpoints[endpoint]}/orders")
            {
                Content = StartedAppHost.Order(user, "chair"),
            };
            request.Headers.Add("Idempotency-Key", IdempotencyKey.Of(user));
            using var response = await http.SendAsync(request, bound.Token);
            if (response.StatusCode == HttpStatusCode.ServiceUnavailable)
            {
                named = (await response.Content.ReadFromJsonAsync<JsonElement>(bound.Token)).GetProperty("activeRegion").GetString();
            }
            return response.StatusCode;
        }

        Task<ExecuteCommandResult> CommandAsync(string resource, string command)
            => app.ResourceCommands.ExecuteCommandAsync(resource, command, bound.Token);
    }
}
