using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Playwright;
using Xunit;
using static AspireRedis.Pages.Tests.Support.PageHost;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests.Long;

/// <summary>Tests the page in a real browser.</summary>
public sealed class BrowserTests(Chromium chromium) : IClassFixture<Chromium>
{
    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Page_does_not_look_healthy_while_Redis_is_unavailable()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var host = await StartAsync(servers.ConnectionString);
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.ShowsAsync("No problem found");

        servers.Server.Kill();

        await tab.ShowsAsync("The stream mails cannot be read");
        await Expect(tab.Page.Locator(".tile b")).ToHaveTextAsync(["?", "?", "?", "?"]);
        await servers.Server.StartAsync();
        await tab.ShowsAsync("No problem found");
    }

    /// <summary>Also takes pictures. <c>PAGE_PICTURES</c> names their folder.</summary>
    [ProgramTheory(RequiredProgram.Chromium)]
    [InlineData("light", ColorScheme.Light, 1280)]
    [InlineData("dark", ColorScheme.Dark, 1280)]
    [InlineData("phone", ColorScheme.Light, 360)]
    public async Task Each_view_is_accessible_and_fits_the_screen(string name, ColorScheme colours, int width)
    {
        await using var host = await StartAsync();
        await host.KillAsync(new("5f0c9e2a", "Your order is confirmed", Card: new("Ada Lovelace", "4111")), new("b71d03c4", "Your refund"));
        await host.FailOnceAsync(new("5f0c9e2a-2", "Your order is on its way"));
        await host.Publisher.ScheduleAsync(new MailRequested("5f0c9e2a", "How do you like your sofa?"), TimeSpan.FromDays(7));
        await host.Get<IRedisStore>().WriteAsync(tx => tx.Set("5f0c9e2a", new Purchase("confirmed", new("Ada Lovelace", "4111"))));
        await host.ActAsync("groups/pause", new { stream = Orders, group = "sales" });
        await host.ActAsync("jobs/run", new { name = "reports/leap-day" });
        await using var lease = await host.Get<ILeaseProvider>().AcquireAsync("inventory_lock:sofa");
        await using var tab = await OpenPage.SignInAsync(chromium, host, colours: colours, width: width);
        await Task.WhenAll(Enumerable.Range(0, 37)
            .Select(n => host.Publisher.PublishAsync(new OrderPlaced(n == 0 ? "5f0c9e2a" : $"{n}", 499))));

        await CheckAsync("overview", "with 37 events waiting");
        Assert.Equal(colours == ColorScheme.Dark,
            await tab.Page.EvaluateAsync<int>("() => parseInt(getComputedStyle(document.body).backgroundColor.slice(4))") < 64);
        await tab.ShowStoryAsync("5f0c9e2a");
        await CheckAsync("story", "The search is complete.");
        await tab.SearchAsync("5f0c9e2a");
        await tab.ShowsAsync("Events that match");
        await CheckAsync("search", "The search is complete.");
        await tab.Button("mail-requested").First.ClickAsync();
        await CheckAsync("event", "Exception");
        await tab.Button("Edit and requeue").ClickAsync();
        await CheckAsync("edit", "Requeue with changes");
        await tab.Button("Go back").ClickAsync();
        await tab.Button("Close").ClickAsync();
        foreach (var (view, text) in new[] { ("Jobs", "The disk is full."),
            ("Locks", "inventory_lock:sofa"), ("Services", "Failed health checks"), ("Servers", "Last failovers") })
        {
            await tab.Link(view).ClickAsync();
            await CheckAsync(view.ToLowerInvariant(), text);
        }

        async Task CheckAsync(string view, string text)
        {
            await tab.ShowsAsync(text);
            await tab.TakePictureAsync($"{view}-{name}");
            Assert.True(await tab.Page.EvaluateAsync<bool>("() => document.documentElement.scrollWidth <= innerWidth"),
                $"{view} is too wide");
            await tab.AssertAccessibleAsync();
        }
    }
}
