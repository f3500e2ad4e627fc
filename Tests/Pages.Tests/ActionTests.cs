using System.Net;
using System.Text.Json;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Playwright;
using static AspireRedis.Pages.Tests.Support.PageHost;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests that each action does what its button and its dialog say, once.</summary>
public sealed class ActionTests(Chromium chromium) : IClassFixture<Chromium>
{
    private const string Job = "reports/leap-day";

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Dialog_for_editing_says_that_the_tenant_and_its_fairness_key_belong_together()
    {
        await using var host = await StartWithTenantsAsync();
        await host.KillAsync(new MailRequested("north", "Hello"));
        await host.Get<IConsumerGroups>().PauseKeyAsync(Mails, "mailers", "south");
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.Link("Events").ClickAsync();
        await tab.Button("mail-requested").ClickAsync();

        await tab.AnswerAsync("Edit and requeue");

        await tab.ShowsAsync("The event's tenant and the field fairness_key belong together, so change both or neither.");
        await tab.AssertAccessibleAsync();
        await tab.Page.GetByLabel("orderId").FillAsync("south");
        await tab.Page.GetByLabel("fairness_key").FillAsync("south");
        await tab.AnswerAsync("Requeue with changes");
        await tab.Link("Overview").ClickAsync();
        await Expect(tab.Link("1 unfinished of south")).ToBeVisibleAsync();
        Assert.Empty(host.Mailer.Sent);
    }

    [Fact]
    public async Task Query_without_a_required_parameter_names_it()
    {
        await using var host = await StartAsync();
        using var http = host.ClientOf("ann");
        (string Query, string Missing)[] queries =
        [
            ("jobs", "name"), ("jobs?name=", "name"), ("sagas", "name"), ("sagas/ids", "name"), ("records", "id"),
            ("events?state=dead", "stream"), ("dead-letters", "stream"), ("keys", "stream"),
            ($"keys?stream={Mails}", "group"), ($"keys?stream={Mails}&group=mailers", "key"),
        ];

        foreach (var (query, missing) in queries)
        {
            using var response = await http.GetAsync(query);

            var problem = await response.Content.ReadFromJsonAsync<JsonElement>();
            Assert.Equal((HttpStatusCode.BadRequest, $"The query needs the parameter '{missing}'."), (response.StatusCode, problem.Text("detail")));
        }
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Quiet_tenant_is_paused_by_name_and_a_deletion_spares_its_later_events()
    {
        await using var host = await StartWithTenantsAsync();
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.Button("Pause a tenant").ClickAsync();
        await tab.Page.GetByRole(AriaRole.Dialog).GetByRole(AriaRole.Combobox).SelectOptionAsync("mailers");
        await tab.Page.GetByLabel("Fairness key").FillAsync(" north ");
        await tab.AssertAccessibleAsync();
        await tab.TakePictureAsync("pause-tenant");
        await tab.Page.Keyboard.PressAsync("Enter");
        await Expect(tab.Button("Resume north in mailers")).ToBeVisibleAsync();
        await Expect(tab.Button("Delete backlog")).ToHaveCountAsync(0);
        await host.QueueAsync("north", 34);

        await tab.Button("Delete backlog north in mailers").ClickAsync();
        await tab.ShowsAsync("Delete 34 events of north?");
        await host.QueueAsync("north", 100);
        await tab.AnswerAsync("Delete");

        await tab.ShowsAsync("Deleted 34 events of north in the group mailers of mails.");
        await tab.Button("Resume north in mailers").ClickAsync();
        await Eventually.TrueAsync(() => host.Mailer.Sent.Count >= 100, "the later emails are sent");
        Assert.Equal(Enumerable.Range(34, 100).Select(n => $"north-{n}").Order(), host.Mailer.Sent.Select(sent => sent.Mail.Subject).Order());
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Double_click_runs_a_job_once_and_requeues_without_an_error()
    {
        await using var host = await StartAsync();
        await host.KillAsync(new MailRequested("1", "Hello"));
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await tab.Link("Jobs").ClickAsync();
        await tab.Button("Run now").DblClickAsync(new() { Delay = 100 });
        await tab.ShowsAsync("The disk is full.");
        await tab.Link("Events").ClickAsync();
        await tab.Button("mail-requested").ClickAsync();
        await tab.Page.GetByRole(AriaRole.Button, new() { Name = "Requeue", Exact = true }).DblClickAsync();

        await Expect(tab.Page.GetByRole(AriaRole.Dialog)).ToHaveCountAsync(0);
        await Expect(tab.Page.Locator("#notice.good")).ToContainTextAsync("The event was requeued");
        Assert.Equal(2, host.Actions.Count());
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Requested_run_is_shown_and_can_be_cancelled_until_it_starts()
    {
        await using var host = await StartAsync();
        using var worker = await host.StartServiceAsync("Payroll", redis => redis.AddRecurringJob<Payroll>("payroll", "0 0 29 2 *"));
        await Eventually.TrueAsync(async () => (await host.ListAsync("jobs?name=payroll")).Count == 1, "the page knows the job");
        await worker.StopAsync();
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.Link("Jobs").ClickAsync();
        await tab.Row("payroll").WaitForAsync();

        await tab.Button("Run now payroll").ClickAsync();

        await Expect(tab.Row("payroll")).ToContainTextAsync("Requested");
        await Expect(tab.Button("Run now payroll")).ToHaveCountAsync(0);
        await tab.TakePictureAsync("requested-job");
        Assert.Equal(0, (await host.ActAsync("jobs/run", new { name = "payroll" })).GetProperty("count").GetInt32());
        await tab.Button("Cancel payroll").ClickAsync();
        await tab.AnswerAsync("Cancel the run");
        await Expect(tab.Button("Run now payroll")).ToBeVisibleAsync();
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Search_finds_the_last_of_260_jobs()
    {
        await using var host = await StartAsync();
        var jobs = host.Get<IRecurringJobs>();
        await Task.WhenAll(Enumerable.Range(1, 260).Select(n => jobs.SetAsync(Job, $"tenant-{n:000}", "0 1 29 2 *")));
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.Link("Jobs").ClickAsync();

        await tab.Page.GetByLabel("Filter by name, argument or schedule").PressSequentiallyAsync(" Tenant-260");
        await Expect(tab.Page.Locator("tbody b")).ToHaveTextAsync([$"{Job} (tenant-260)"]);
        await tab.Button("Pause").ClickAsync();

        await Expect(tab.Row("tenant-260")).ToContainTextAsync("Paused");
        Assert.True((await jobs.GetAsync(Job, "tenant-260"))!.IsPaused);
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Going_back_closes_the_drawer_of_an_event()
    {
        await using var host = await StartAsync();
        await host.KillAsync(new MailRequested("1", "Hello"));
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.Link("Events").ClickAsync();
        await tab.Button("mail-requested").ClickAsync();
        await Expect(tab.Page.GetByRole(AriaRole.Dialog)).ToBeVisibleAsync();

        await tab.Page.GoBackAsync();

        await Expect(tab.Page.GetByRole(AriaRole.Dialog)).ToHaveCountAsync(0);
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task User_without_the_role_learns_which_policy_refuses_the_token()
    {
        await using var host = await StartAsync();

        await using var tab = await OpenPage.SignInAsync(chromium, host.Url, "eve");
        tab.ExpectedStatus = 403;

        await tab.ShowsAsync("You lack the role or claim that the policy “viewers” requires.");
    }

    private sealed class Payroll : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
