using System.Text.RegularExpressions;
using AspireRedis.Harness;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests.Tour;

/// <summary>Runs the commands of docs/tutorial/plain-redis.md in their order, and checks what the text promises.</summary>
internal sealed class PlainRedisTutorial(RunningShop shop, Visitor visitor)
{
    private readonly Queue<string> _commands = new(ReadCommands());

    /// <summary>Gets the warning that the tutorial causes on purpose, and quotes.</summary>
    public static string Warning => Regex.Match(Text, "^> (.*)$", RegexOptions.Multiline).Groups[1].Value;

    private static string Text => File.ReadAllText(Path.Combine(Repository.Root, "docs/tutorial/plain-redis.md"));

    public async Task FollowAsync()
    {
        await HoldLockAsync();
        await UseNameAsKeyAsync();
        await SendEmailAsync();
        await ReadOrdersAsync();
        Assert.Matches(@"^\S+\n\d+$", await shop.RunRedisCliAsync(Take("SENTINEL"), "--sentinel"));
        Assert.Equal("1", await RunAsync("XGROUP DESTROY"));
        Assert.Empty(_commands);
    }

    private static IEnumerable<string> ReadCommands()
        => Regex.Matches(Text, "```redis\n(.*?)\n```", RegexOptions.Singleline).SelectMany(block => block.Groups[1].Value.Split('\n'));

    private async Task HoldLockAsync()
    {
        var page = await visitor.OpenShopAsync(shop["ORDERS_URL"]);
        var row = page.Locator("#leases tr", new() { HasText = "chair" });
        Assert.Equal("OK", await RunAsync("SET"));
        await Expect(row).ToContainTextAsync("external");

        await page.GetByRole(AriaRole.Button, new() { NameRegex = new Regex("^Buy one: .*chair", RegexOptions.IgnoreCase) }).ClickAsync();
        await Expect(row.Locator("td").Last).ToContainTextAsync("1");
        using var http = new HttpClient();
        var locks = await http.GetStringAsync($"{shop["ORDERS_URL"]}/operations/api/locks");
        Assert.Equal("1", await RunAsync("EVAL"));

        Assert.Contains("\"external\"", locks);
        Assert.DoesNotContain("my-token", locks);
        await Expect(page.Locator("#order-list > li").First).ToHaveAttributeAsync("data-status", "mailed");
        await page.CloseAsync();
    }

    private async Task UseNameAsKeyAsync()
    {
        const int Minute = 60_000;
        var operations = await visitor.OpenAsync($"{shop["ORDERS_URL"]}/operations/");

        await RunAsync("XADD email_stream *");

        await Expect(operations.Locator(".findings li")).ToHaveTextAsync([Warning], new() { Timeout = Minute, UseInnerText = true });
        await Eventually.HoldsAsync(
            async () => Assert.Contains($"log: {Warning}", await DashboardLogs.ReadWarningsAsync(shop["DASHBOARD_URL"])),
            "the warning is logged");
        Assert.Equal("1", await RunAsync("DEL"));
        await Expect(operations.Locator("#view")).ToContainTextAsync("No problem found", new() { Timeout = Minute });
        await operations.CloseAsync();
    }

    private async Task SendEmailAsync()
    {
        var entryId = await RunAsync("XADD");

        await Eventually.HoldsAsync(
            async () =>
            {
                var mail = await File.ReadAllTextAsync(Assert.Single(Directory.GetFiles(shop["MAIL_DIR"], $"{entryId}-*.eml")));
                Assert.Contains("To: b@example.org", mail);
                Assert.Contains("Subject: Order Confirmed!", mail);
            },
            "the email is written");
    }

    private async Task ReadOrdersAsync()
    {
        Assert.Equal("OK", await RunAsync("XGROUP CREATE"));
        var firstId = Regex.Match(await RunAsync("XREADGROUP"), @"^\d+-\d+$", RegexOptions.Multiline).Value;
        Assert.Equal("1", await shop.RunRedisCliAsync(Take("XACK").Replace("FIRST-ID", firstId, StringComparison.Ordinal)));
        Assert.StartsWith("1\n", await RunAsync("XPENDING"));

        var operations = await visitor.OpenAsync($"{shop["ORDERS_URL"]}/operations/");
        var row = operations.Locator("tr", new() { HasText = "tutorial" });
        await Expect(row.GetByLabel("1 pending")).ToBeVisibleAsync();
        await Expect(row).ToContainTextAsync("another program");
        await Expect(row.GetByRole(AriaRole.Button)).ToHaveCountAsync(0);
        await Expect(operations.Locator("#view")).ToContainTextAsync("email_stream:{orders:0}");
        await operations.CloseAsync();

        var dashboard = await visitor.OpenAsync(shop["DASHBOARD_URL"]);
        await Visitor.ExpectRowAsync(dashboard, "redis-group-tutorial", @"lag \d+.*, pending 1");
        await dashboard.CloseAsync();
    }

    private Task<string> RunAsync(string name) => shop.RunRedisCliAsync(Take(name));

    private string Take(string name)
    {
        var command = _commands.Dequeue();
        Assert.StartsWith(name, command);
        return command;
    }
}
