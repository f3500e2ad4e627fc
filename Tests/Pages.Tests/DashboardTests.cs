using System.Text.Json;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests the first page of the Aspire dashboard in a real browser.</summary>
[Collection(nameof(StartedAppHost))]
[Trait("Speed", "Long")]
public sealed class DashboardTests(StartedAppHost host, Chromium chromium) : IClassFixture<Chromium>
{
    [ProgramFact(RequiredProgram.Chromium)]
    public async Task First_page_shows_lock_contention_lag_pending_entries_and_failovers()
    {
        await host.CommandAsync("inventory-api", "seed");
        await using var browser = await chromium.NewContextAsync(width: 1700, height: 1150);
        var dashboard = await browser.NewPageAsync();
        await dashboard.GotoAsync($"{host.Dashboard.BaseAddress}");
        await ShowsAsync("redis-failovers", "failovers 0");
        await ShowsAsync("redis-group-mailers", "lag 0");

        var primary = StartedAppHost.Property(await host.ReplicatedAsync(), "redis.primary")!;
        await host.CommandAsync("redis", "crash-primary");
        await ShowsAsync("redis-failovers", @"failovers 1, last at [\d:]{8}, took [1-9]\d*\.\d s");

        // The worker must also start again while the crashed server is down.
        await DisturbWorkerAsync("stop-consumer", () => ShowsAsync("redis-group-mailers", @"No running instance lag \d\d+"));

        await host.CommandAsync(primary, "start");
        await host.ShownAsync(primary, s => s.ResourceType == "Redis replica" && StartedAppHost.Property(s, "redis.link") == "up");
        await host.ReplicatedAsync();

        var shop = await browser.NewPageAsync();
        await shop.GotoAsync($"{host.Orders.BaseAddress}");
        await shop.GetByLabel("Product", new() { Exact = true }).SelectOptionAsync("sofa");
        await DisturbWorkerAsync("slow-consumer", async () =>
        {
            await ShowsAsync("redis-group-mailers", @"pending \d\d+");
            await shop.GetByRole(AriaRole.Button, new() { Name = "Start the sale" }).ClickAsync();
            // Buyers of lamps may wait at the same time.
            await ShowsAsync("redis-locks", @"waiters [5-9]\d\b.* for \S+/sofa");
            await SavePictureAsync(dashboard, "dashboard/first-page.png", top: "All resources", height: 680);
            await Expect(shop.Locator("#sale-result")).ToContainTextAsync("3 of 50 buyers got Sofa");
        });

        var link = dashboard.Locator("a[href$='/operations/#locks']").First;
        var operations = await browser.RunAndWaitForPageAsync(() => link.ClickAsync());
        await Expect(operations.Locator("h1")).ToHaveTextAsync("Locks");

        // Reads the text from the name of one row to the name of the next, so that it does not depend on Aspire's markup.
        Task ShowsAsync(string row, string pattern) => Eventually.HoldsAsync(
            async () =>
            {
                var text = Regex.Replace(await dashboard.InnerTextAsync("body"), @"\s+", " ");
                var content = Regex.Match(text, $"{row} (.*?) redis-").Groups[1].Value;
                Assert.True(Regex.IsMatch(content, pattern), text);
            },
            $"the row {row} shows {pattern}",
            TimeSpan.FromMinutes(1));
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Trace_of_an_order_has_at_most_25_spans_while_the_shop_page_is_open()
    {
        await host.CommandAsync("inventory-api", "seed");
        await using var browser = await chromium.NewContextAsync(width: 1900, height: 1150);
        var shop = await browser.NewPageAsync();
        await shop.GotoAsync($"{host.Orders.BaseAddress}");
        await Expect(shop.Locator("#connection")).ToHaveTextAsync("Live");
        // The picture should not show the first order, which is much slower.
        await host.MailedAsync(await host.PlaceAsync("93", "chair"));
        await Eventually.TrueAsync(
            async () => (await host.Orders.GetFromJsonAsync<JsonElement>("/system")).GetProperty("groups").EnumerateArray()
                .All(group => $"{group.GetProperty("lag")} {group.GetProperty("pending")}" == "0 0"),
            "no other order can share a batch with the next one");
        var order = await host.PlaceAsync("93", "chair");

        string[] steps = ["POST /orders", "under inventory_lock", "authorize payment", "product-sales", "send mail", "process email_stream"];
        var traceId = "";
        await Eventually.HoldsAsync(
            async () =>
            {
                var spans = await host.SpansAsync();
                traceId = spans.FirstOrDefault(span => span.Text.Contains(order, StringComparison.Ordinal)).Trace;
                var names = spans.Where(span => span.Trace == traceId).Select(span => span.Name).ToList();
                Assert.All(steps, step => Assert.Contains(names, name => name.Contains(step, StringComparison.Ordinal)));
                Assert.True(names.Count <= 25, string.Join('\n', names));
            },
            "the dashboard has the whole trace");

        var dashboard = await browser.NewPageAsync();
        await dashboard.GotoAsync($"{host.Dashboard.BaseAddress}traces/detail/{traceId}");
        await Expect(dashboard.GetByText("send mail").First).ToBeVisibleAsync();
        await SavePictureAsync(dashboard, "trace.png", top: "POST /orders", height: 780);
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Dashboard_shows_the_result_of_a_command_under_the_bell()
    {
        await using var browser = await chromium.NewContextAsync(width: 1440, height: 1400);
        var dashboard = await browser.NewPageAsync();
        await dashboard.GotoAsync($"{host.Dashboard.BaseAddress}");

        await Tour.Visitor.RunCommandAsync(dashboard, "inventory-api", "Seed products");

        // Aspire's toast only says that the command has succeeded.
        await dashboard.GetByLabel("Notifications", new() { Exact = true }).First.ClickAsync();
        await Expect(dashboard.GetByText("In stock: ").First).ToBeVisibleAsync();
    }

    /// <summary>Saves the part of a page that starts at a text. This leaves out Aspire's banners.</summary>
    private static async Task SavePictureAsync(IPage page, string name, string top, int height)
    {
        var box = await page.GetByText(top).Filter(new() { Visible = true }).First.BoundingBoxAsync();
        var clip = new Clip { X = 0, Y = box!.Y + 4, Width = page.ViewportSize!.Width, Height = height };
        var folder = Environment.GetEnvironmentVariable("PAGE_PICTURES") ?? "artifacts/page";
        await page.ScreenshotAsync(new() { Path = Path.Combine(Repository.Root, folder, name), Clip = clip });
    }

    private async Task DisturbWorkerAsync(string command, Func<Task> checkAsync)
    {
        using var enough = new CancellationTokenSource();
        var running = host.App.ResourceCommands.ExecuteCommandAsync("notifications-worker", command, enough.Token);
        await checkAsync();
        await enough.CancelAsync();
        await running;
        await host.MailedAsync(await host.PlaceAsync("92", "lamp"));
    }
}
