using AspireRedis.Harness;
using Microsoft.Playwright;

namespace AspireRedis.Pages.Tests.Support;

/// <summary>
/// Controls the installed Chromium browser with Playwright. Does not download a browser. Uses the path in the environment variable
/// <c>CHROMIUM</c>. If the variable is not set, searches the folders in <c>PATH</c>.
/// </summary>
public sealed class Chromium : IAsyncLifetime
{
    private const float TimeoutMilliseconds = 120_000;

    private IPlaywright? _playwright;
    private IBrowser? _browser;

    public async ValueTask InitializeAsync()
    {
        if (Programs.ReasonToSkip(RequiredProgram.Chromium) is not null)
        {
            // xUnit creates a fixture even if it skips all of its tests.
            return;
        }
        var executable = Programs.FindChromium() ?? throw new InvalidOperationException(
            "The web page tests need Chromium, which is not installed. Run `eng/setup --browser` (Debian), or install it and set "
            + "the environment variable CHROMIUM to the path of its executable.");
        // The default time limit is too short for a busy test machine.
        Assertions.SetDefaultExpectTimeout(TimeoutMilliseconds);
        _playwright = await Playwright.CreateAsync();
        _browser = await _playwright.Chromium.LaunchAsync(new BrowserTypeLaunchOptions
        {
            ExecutablePath = executable,
            // In a container, Chromium runs as root, which its sandbox does not support, and /dev/shm is small.
            // PortAllocator can return 10080, which Chromium blocks by default.
            Args = ["--no-sandbox", "--disable-dev-shm-usage", "--explicitly-allowed-ports=10080"],
        });
    }

    public async ValueTask DisposeAsync()
    {
        if (_browser is not null)
        {
            await _browser.DisposeAsync();
        }
        _playwright?.Dispose();
    }

    /// <summary>Creates a browser context with separate cookies, storage and connections.</summary>
    public async Task<IBrowserContext> NewContextAsync(ColorScheme colours = ColorScheme.Light, int width = 1280, int height = 900)
    {
        var context = await _browser!.NewContextAsync(new BrowserNewContextOptions
        {
            ColorScheme = colours,
            // Turns off animations, so that screenshots show the final state.
            ReducedMotion = ReducedMotion.Reduce,
            Locale = "en-GB",
            // The proxy in deploy/compose has a certificate of its own for localhost.
            IgnoreHTTPSErrors = true,
            ViewportSize = new ViewportSize { Width = width, Height = height },
        });
        context.SetDefaultTimeout(TimeoutMilliseconds);
        return context;
    }
}
