using AspireRedis.Harness;
using AspireRedis.Packages.Tests.Support;
using AspireRedis.Shop.Tests.Support;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests.Tour;

/// <summary>Takes the parts of the tour that apply to the template and to <c>deploy/compose</c>.</summary>
[Collection(WholeMachineCollection.Name)]
[Trait("Speed", "Long")]
public sealed class DeployedTourTests(Chromium chromium) : IClassFixture<Chromium>
{
    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Application_from_the_template_has_no_blemish()
    {
        var packages = new PackedPackages();
        try
        {
            await packages.InitializeAsync();
            await TourTemplateAsync(await packages.CreateFromTemplateAsync("cinema"));
        }
        finally
        {
            await packages.DisposeAsync();
        }
    }

    [ComposeFact]
    public async Task Shop_in_Compose_has_no_blemish()
    {
        await using var shop = new ComposeShop();
        await shop.StartAsync();
        var url = $"https://localhost:{shop.Port}";
        await using var visitor = new Visitor(await chromium.NewContextAsync()) { ExpectsSignIn = true };

        var page = await visitor.OpenShopAsync(url);
        await page.GetByLabel("Buy one").First.ClickAsync();
        await Expect(page.Locator("[data-step=mailed]")).ToHaveAttributeAsync("data-state", "done");
        await visitor.VisitOperationsAsync(url, await shop.RunAsync("cat secrets/operator-key"));

        var log = await shop.RunAsync("docker compose logs orders-1 orders-2 inventory-1 inventory-2 notifications");
        var warnings = log.Split('\n').Where(line => line.Contains("warn:", StringComparison.Ordinal) || line.Contains("fail:", StringComparison.Ordinal));
        var refusals = RunningShop.FindRefusals(await shop.RunAsync("cli --json acl log 128"));
        List<string> problems = [.. visitor.Problems, .. warnings, .. refusals];
        var timeline = await shop.RunAsync("docker compose logs --timestamps");
        Assert.True(problems.Count == 0, $"{string.Join('\n', problems)}\n{timeline}");
    }

    private async Task TourTemplateAsync(string folder)
    {
        var project = Directory.GetDirectories(folder, "*.AppHost").Single();
        await DotNet.RunAsync(project, "build");
        var settings = RunningShop.DashboardSettings();
        var dashboardUrl = settings["ASPNETCORE_URLS"]!;
        var program = Directory.GetFiles(Path.Combine(project, "bin"), $"{Path.GetFileName(project)}.dll", SearchOption.AllDirectories).Single();
        string[] arguments = [program, "--Redis:Mode=executable", "--KeepData=false", "--DcpPublisher:WaitForResourceCleanup=true"];
        await using var appHost = ServiceProcess.Start("dotnet", arguments, settings, workingDirectory: project);
        try
        {
            using var http = new HttpClient();
            await Eventually.HoldsAsync(() => http.GetStringAsync(dashboardUrl), "the dashboard answers", StartedAppHost.Bound);
            await using var visitor = new Visitor(await chromium.NewContextAsync(width: 1440, height: 1200));
            var dashboard = await visitor.OpenAsync(dashboardUrl);
            await Visitor.ExpectRowAsync(dashboard, "redis-group-expiry", "lag 0");

            var links = await visitor.FollowLinksAsync(dashboard);
            var api = new Uri(links[0]).GetLeftPart(UriPartial.Authority);
            (await http.PostAsync($"{api}/seats/A1/hold?buyer=ann", content: null)).EnsureSuccessStatusCode();
            await visitor.VisitOperationsAsync(api);

            List<string> problems = [.. visitor.Problems, .. await DashboardLogs.ReadWarningsAsync(dashboardUrl)];
            Assert.True(problems.Count == 0, string.Join('\n', problems));
        }
        finally
        {
            await appHost.StopAsync();
        }
    }
}
