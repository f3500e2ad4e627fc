using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using Deque.AxeCore.Playwright;
using Microsoft.Playwright;

namespace AspireRedis.Pages.Tests.Support;

/// <summary>The page in a browser tab. Disposing it fails the test if a script has failed or has broken the content policy.</summary>
internal sealed class OpenPage(IBrowserContext context, IPage page) : IAsyncDisposable
{
    private readonly ConcurrentQueue<string> _errors = [];

    public IPage Page => page;

    /// <summary>Gets or sets an HTTP status that the test provokes, so that the browser may log it.</summary>
    public int? ExpectedStatus { get; set; }

    public static async Task<OpenPage> SignInAsync(
        Chromium chromium, PageHost host, string user = "ann", ColorScheme colours = ColorScheme.Light, int width = 1280)
    {
        var opened = await SignInAsync(chromium, host.Url, user, colours, width);
        await Assertions.Expect(opened.Page.Locator("#user")).ToContainTextAsync(user);
        return opened;
    }

    public static async Task<OpenPage> SignInAsync(
        Chromium chromium, Uri service, string token, ColorScheme colours = ColorScheme.Light, int width = 1280)
    {
        var context = await chromium.NewContextAsync(colours, width, 760);
        var page = await context.NewPageAsync();
        var opened = new OpenPage(context, page);
        page.PageError += (_, error) => opened._errors.Enqueue(error);
        page.Dialog += (_, dialog) => opened._errors.Enqueue($"A script has opened a dialog: {dialog.Message}");
        page.Console += (_, message) =>
        {
            // The browser also logs failed requests, which the page shows itself. It aborts them if a network interface changes.
            if (message.Type == "error" && !Regex.IsMatch(message.Text, "status of (401|503)|ERR_NETWORK_CHANGED"))
            {
                opened._errors.Enqueue(message.Text);
            }
        };
        await page.GotoAsync($"{service}operations");
        await Assertions.Expect(page.GetByLabel("Key or token")).ToBeFocusedAsync();
        await page.Keyboard.TypeAsync($"{token}\n");
        await Assertions.Expect(page.Locator("#user")).ToContainTextAsync("Sign out");
        return opened;
    }

    public ILocator Button(string name) => page.GetByRole(AriaRole.Button, new() { Name = name });

    /// <summary>Clicks a button of the topmost dialog.</summary>
    public Task AnswerAsync(string name)
        => page.GetByRole(AriaRole.Dialog).Last.GetByRole(AriaRole.Button, new() { Name = name }).ClickAsync();

    public ILocator Row(string text) => page.Locator("tbody tr", new() { HasText = text });

    public ILocator Link(string name) => page.GetByRole(AriaRole.Link, new() { Name = name }).First;

    /// <summary>Returns the link of the finding whose key starts with a text.</summary>
    public ILocator Finding(string key) => page.Locator($".findings li[data-key^='{key}'] > a").First;

    public Task ShowsAsync(string text) => Assertions.Expect(page.Locator("body")).ToContainTextAsync(text);

    /// <summary>Waits for the end of a search. On a busy machine, the page stops searching after 5 s and offers to continue.</summary>
    public async Task CompleteSearchAsync()
    {
        var complete = page.GetByText("The search is complete.");
        var resume = Button("Continue search");
        while (true)
        {
            await Assertions.Expect(complete.Or(resume)).ToBeVisibleAsync();
            if (await complete.IsVisibleAsync())
            {
                return;
            }
            await resume.ClickAsync();
        }
    }

    public async Task SearchAsync(string text)
    {
        await page.GetByRole(AriaRole.Searchbox).BlurAsync();
        await page.Keyboard.PressAsync("/");
        await page.Keyboard.TypeAsync(text);
        await PressAsync(Button("Search text"));
    }

    public async Task ShowStoryAsync(string id)
    {
        await page.Keyboard.PressAsync("/");
        await page.Keyboard.TypeAsync($"{id}\n");
    }

    /// <summary>Moves to an element with the tab key, and presses Enter.</summary>
    public async Task PressAsync(ILocator target)
    {
        await target.WaitForAsync();
        for (var tabs = 0; !await target.EvaluateAsync<bool>("element => element === document.activeElement"); tabs++)
        {
            Assert.True(tabs < 60, $"The tab key does not reach {target}.");
            await page.Keyboard.PressAsync("Tab");
        }
        await page.Keyboard.PressAsync("Enter");
    }

    /// <summary>Saves a picture in the folder that <c>PAGE_PICTURES</c> names.</summary>
    public Task TakePictureAsync(string name)
    {
        var folder = Path.Combine(Repository.Root, Environment.GetEnvironmentVariable("PAGE_PICTURES") ?? "artifacts/page");
        return page.ScreenshotAsync(new() { Path = Path.Combine(folder, $"operations-{name}.png"), FullPage = true });
    }

    public async Task AssertAccessibleAsync()
    {
        var found = (await page.RunAxe()).Violations;
        Assert.True(found.Length == 0,
            string.Join('\n', found.Select(v => $"{page.Url}: {v.Id}: {v.Help}: {string.Join("; ", v.Nodes.Select(node => node.Html))}")));
    }

    public async ValueTask DisposeAsync()
    {
        await context.DisposeAsync();
        var errors = _errors.Where(error => !error.Contains($"status of {ExpectedStatus} ", StringComparison.Ordinal)).ToList();
        Assert.True(errors.Count == 0, string.Join('\n', errors));
    }
}
