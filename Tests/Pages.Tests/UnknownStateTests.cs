using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Playwright;
using static AspireRedis.Pages.Tests.Support.PageHost;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests that the page claims nothing that it has not read, and that its lists follow their counts.</summary>
public sealed class UnknownStateTests(Chromium chromium) : IClassFixture<Chromium>
{
    [ProgramFact(RequiredProgram.Chromium)]
    [Trait("Speed", "Long")]
    public async Task Page_without_handlers_shows_an_outage_instead_of_zeros_and_empty_lists()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var worker = await StartAsync(servers.ConnectionString);
        await worker.KillAsync(new MailRequested("1", "Hello"));
        await worker.Get<InstanceReporter>().ReportAsync(default);
        await using var host = await StartWithoutWorkAsync(servers.ConnectionString);
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        var view = tab.Page.Locator("#view");
        await tab.Link("Events").ClickAsync();
        await tab.Button("mail-requested").ClickAsync();

        servers.Server.Kill();

        await tab.Page.GetByRole(AriaRole.Button, new() { Name = "Requeue", Exact = true }).ClickAsync();
        await Expect(tab.Page.Locator("#notice.bad")).ToContainTextAsync("The request has failed");
        await Expect(tab.Page.GetByRole(AriaRole.Dialog)).ToHaveCountAsync(0);
        await Expect(tab.Link("Dead")).ToHaveTextAsync("Dead?");
        await Expect(view.Locator(".banner")).ToContainTextAsync("The streams of other services are unknown");
        await Expect(view.Locator(".empty")).ToHaveCountAsync(0);
        await tab.TakePictureAsync("outage-events");
        foreach (var subject in (string[])["sagas", "jobs"])
        {
            await tab.Link(subject).ClickAsync();
            await Expect(view.Locator(".banner")).ToContainTextAsync($"The {subject} of other services are unknown");
            await Expect(view.Locator(".empty")).ToHaveCountAsync(0);
        }

        await tab.Link("Overview").ClickAsync();
        await Expect(view.Locator(".tile b")).ToHaveTextAsync(["?", "?", "?", "?"]);
        await Expect(view.Locator(".empty")).ToHaveTextAsync(["The consumer groups cannot be read.", "The streams cannot be read."]);
        await Expect(view.Locator(".findings li.bad")).ToHaveCountAsync(1);
        await tab.TakePictureAsync("outage-overview");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Action_during_an_outage_says_that_it_has_failed()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var host = await StartAsync(servers.ConnectionString);
        await host.KillAsync(new MailRequested("1", "Hello"));
        var id = (await host.EventsAsync("dead"))[0].Text("id");

        servers.Server.Kill();

        var problem = await host.ActAsync("dead-letters/requeue", new { stream = Mails, id }, HttpStatusCode.ServiceUnavailable);
        Assert.Equal($"The action has failed, and is not queued. {ServiceFindings.Outage.Text}", problem.Text("detail"));
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Overview_shows_that_it_loads_and_finds_no_problem_only_after_it_has_looked()
    {
        await using var host = await StartAsync();
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.Link("Services").ClickAsync();
        await tab.ShowsAsync("Failed health checks");
        var mayAnswer = new TaskCompletionSource();
        await tab.Page.RouteAsync("**/api/findings*", async route =>
        {
            await mayAnswer.Task;
            await route.ContinueAsync();
        });

        await tab.Link("Overview").ClickAsync();

        await Expect(tab.Page.Locator("#loading")).ToHaveTextAsync("Loading…");
        await Expect(tab.Page.Locator("h1")).ToHaveTextAsync("Checking…");
        await tab.TakePictureAsync("loading");
        mayAnswer.SetResult();
        await Expect(tab.Page.Locator("h1")).ToHaveTextAsync("No problem found");
        await Expect(tab.Page.Locator("#loading")).ToBeEmptyAsync();
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Short_list_of_dead_letters_stays_current_and_a_long_one_says_that_it_is_not()
    {
        await using var host = await StartAsync();
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        var rows = tab.Page.Locator("tbody tr");
        await tab.Link("Events").ClickAsync();
        await tab.ShowsAsync("There are no such events.");

        await host.KillAsync(new MailRequested("1", "Hello"));
        await Expect(rows).ToContainTextAsync(["has rejected 'Hello'"]);

        host.Mailer.Failure = _ => new PermanentFailureException("It fails again.");
        await tab.Button("mail-requested").ClickAsync();
        await tab.Page.GetByRole(AriaRole.Button, new() { Name = "Requeue", Exact = true }).ClickAsync();
        await Expect(rows).ToContainTextAsync(["It fails again."]);
        await Expect(tab.Link("Dead")).ToHaveTextAsync("Dead1");

        host.Mailer.Failure = null;
        await host.ActAsync("dead-letters/requeue-all", new { stream = Mails });
        await tab.ShowsAsync("There are no such events.");

        await host.KillAsync([.. Enumerable.Range(0, 60).Select(_ => new MailRequested("1", "Many"))]);
        await tab.ShowsAsync("There are more to read.");
        await host.KillAsync(new MailRequested("2", "Later"));
        await Expect(tab.Link("Dead")).ToHaveTextAsync("Dead61");
        await Expect(tab.Page.Locator(".status .badge")).ToHaveTextAsync("Out of date");
        await tab.TakePictureAsync("out-of-date");
        await tab.Button("Refresh").ClickAsync();
        await Expect(tab.Page.Locator(".status .badge")).ToHaveCountAsync(0);
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Filter_finds_a_job_by_any_part_of_its_displayed_text()
    {
        await using var host = await StartAsync();
        var jobs = host.Get<IRecurringJobs>();
        await jobs.SetAsync("reports/leap-day", "north", "0 1 29 2 *");
        await jobs.SetAsync("reports/leap-day", "south", "0 2 29 2 *");
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.Link("Jobs").ClickAsync();

        await FindAsync("Leap-day (nor", "north");
        await FindAsync("(south)", "south");
        await FindAsync("0 1 29", "north");
        await FindAsync("reports/leap-day:south", "south");

        async Task FindAsync(string text, string argument)
        {
            await tab.Page.GetByLabel("Filter by name").FillAsync(text);
            await Expect(tab.Page.Locator("tbody b")).ToHaveTextAsync([$"reports/leap-day ({argument})"]);
        }
    }
}
