using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using Microsoft.Playwright;
using Xunit;

namespace AspireRedis.Pages.Tests.Support;

/// <summary>Contains the helpers that the <c>ShopPageTests</c> of several tiers share.</summary>
public abstract class ShopPageTestBase(StartedAppHost host, Chromium chromium)
{
    private protected Uri Page => host.Orders.BaseAddress!;

    private protected static ILocator Product(IPage page, string sku)
        => page.Locator("#product-list > li",
            new() { Has = page.Locator("[data-ref=sku]", new() { HasTextRegex = new Regex($"^{sku}$") }) });

    private protected async Task<Opened> OpenAsync(
        ColorScheme colours = ColorScheme.Light, int width = 1280, int height = 900, Func<IPage, Task>? prepareAsync = null)
    {
        var context = await chromium.NewContextAsync(colours, width, height);
        var page = await context.NewPageAsync();
        var opened = new Opened(context, page, Page);
        if (prepareAsync is not null)
        {
            await prepareAsync(page);
        }
        var answer = await page.GotoAsync(Page.ToString());
        Assert.True(answer!.Ok, $"{Page} answers {answer.Status}.");
        return opened;
    }

    /// <summary>Represents a page in a separate browser context. Records errors and requests to other servers.</summary>
    private protected sealed class Opened : IAsyncDisposable
    {
        private readonly IBrowserContext _context;
        private readonly ConcurrentQueue<string> _complaints = new();

        public Opened(IBrowserContext context, IPage page, Uri own)
        {
            _context = context;
            Page = page;
            page.PageError += (_, error) => _complaints.Enqueue(error);
            page.Console += (_, message) =>
            {
                if (message.Type is "error" or "warning")
                {
                    _complaints.Enqueue(message.Text);
                }
            };
            page.Request += (_, request) =>
            {
                if (new Uri(request.Url).Authority != own.Authority)
                {
                    _complaints.Enqueue($"a request to {request.Url}");
                }
            };
        }

        public IPage Page { get; }

        /// <summary>Checks that there were no errors, no warnings and no requests to other servers.</summary>
        public void AssertQuiet(string? allowed = null)
            => Assert.DoesNotContain(_complaints, c => allowed is null || !c.Contains(allowed, StringComparison.Ordinal));

        public ValueTask DisposeAsync() => _context.DisposeAsync();
    }
}
