using System.Text.RegularExpressions;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Playwright;
using StackExchange.Redis;
using static AspireRedis.Pages.Tests.Support.PageHost;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests the page in a real browser.</summary>
public sealed class BrowserTests(Chromium chromium) : IClassFixture<Chromium>
{
    private static readonly UniqueIndex<Card, string> s_cardNumber = new("number", card => card.Number);

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Operator_finds_and_repairs_an_email_with_only_the_keyboard()
    {
        await using var host = await StartAsync();
        await host.KillAsync(new("order-7", "Wrong"), new("order-8", "Other"));
        await host.Publisher.PublishAsync(new OrderPlaced("order-7", 10));
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await tab.SearchAsync("order-7");
        await tab.CompleteSearchAsync();
        // One row for each group, and none for the acknowledged entry of the dead letter.
        await Expect(tab.Page.Locator("tbody small")).ToHaveTextAsync(["mails → mailers", $"{Orders} → payments", $"{Orders} → sales"]);
        await tab.AssertAccessibleAsync();
        await tab.PressAsync(tab.Button("mail-requested"));
        await Expect(tab.Page.GetByRole(AriaRole.Dialog)).ToContainTextAsync("The mail server has rejected 'Wrong'");
        await tab.PressAsync(tab.Button("Edit and requeue"));
        await tab.Page.Keyboard.PressAsync("Tab");
        await tab.Page.Keyboard.PressAsync("Control+A");
        await tab.Page.Keyboard.TypeAsync("Right");
        await tab.PressAsync(tab.Button("Requeue with changes"));

        await tab.ShowsAsync("The event was requeued");
        await Eventually.TrueAsync(() => !host.Mailer.Sent.IsEmpty, "the email is sent");
        Assert.Equal(new("order-7", "Right"), Assert.Single(host.Mailer.Sent).Mail);
        await tab.PressAsync(tab.Link("Overview"));
        await tab.PressAsync(tab.Button("Pause mailers"));
        await Expect(tab.Page.Locator(".findings .warn")).ToHaveAttributeAsync("data-key", "group:mails:mailers");
        await Expect(tab.Button("Resume mailers")).ToBeFocusedAsync();
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Bulk_delete_asks_for_confirmation_and_affects_only_the_search_results()
    {
        await using var host = await StartAsync();
        await host.KillAsync(new("1", "Spam"), new("2", "Spam"), new("3", "Keep"));
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.SearchAsync("spam");

        await tab.Button("Delete all dead").ClickAsync();
        await tab.ShowsAsync("Delete 2 dead letters matching “spam”?");
        await tab.Page.Keyboard.PressAsync("Enter");
        await Expect(tab.Page.GetByRole(AriaRole.Dialog)).ToHaveCountAsync(0);
        await tab.Button("Delete all dead").ClickAsync();
        Assert.Empty(host.Actions);
        await tab.Page.GetByRole(AriaRole.Dialog).GetByRole(AriaRole.Button, new() { Name = "Delete" }).ClickAsync();

        await tab.ShowsAsync("Deleted 2 dead letters.");
        Assert.Equal("Keep", Assert.Single(await host.EventsAsync("dead")).Field("subject"));
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Bulk_delete_keeps_dead_letters_that_arrive_during_the_confirmation()
    {
        await using var host = await StartAsync();
        await host.KillAsync([.. Enumerable.Range(0, 5).Select(n => new MailRequested($"{n}", "Old"))]);
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.Finding("dead-letters:mails").ClickAsync();
        await tab.Button("Delete all dead").ClickAsync();
        await tab.ShowsAsync("Delete 5 dead letters?");

        await host.KillAsync([.. Enumerable.Range(0, 40).Select(n => new MailRequested($"{n}", "New"))]);
        await tab.Page.GetByRole(AriaRole.Dialog).GetByRole(AriaRole.Button, new() { Name = "Delete" }).ClickAsync();

        await tab.ShowsAsync("Deleted 5 dead letters.");
        Assert.Equal(Enumerable.Repeat("New", 40), (await host.EventsAsync("dead")).Select(letter => letter.Field("subject")));
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Search_by_id_shows_its_record_and_events_and_can_run_its_timer()
    {
        await using var host = await StartAsync();
        await host.Get<IRedisStore>().WriteAsync(tx => tx.Set("order-7", new Purchase("confirmed", new("Ada", "4111-1111"))));
        await host.Publisher.PublishAsync(new OrderPlaced("order-7", 10));
        await host.Publisher.PublishAsync(new OrderPlaced("order-77", 10));
        await Eventually.TrueAsync(
            async () => (await host.Get<IConsumerGroups>().ListAsync()).All(group => group is { Lag: 0, Pending: 0 }), "all is handled");
        await host.KillAsync(new MailRequested("order-7", "Receipt", new string('s', 40_000)));
        await host.Store.WriteAsync(tx => tx.Schedule(new MailRequested("order-7", "Survey"), TimeSpan.FromDays(7)));
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await tab.ShowStoryAsync("order-7");

        await tab.CompleteSearchAsync();
        Assert.EndsWith("#story?id=order-7", tab.Page.Url, StringComparison.Ordinal);
        await Expect(tab.Page.Locator(".record dd")).ToContainTextAsync(["confirmed", """{"holder":"Ada","number":"[hidden]"}"""]);
        await Expect(tab.Page.Locator(".outcome")).ToContainTextAsync(
            ["payments Acknowledged", "sales Acknowledged", "mailers Given up", "mailers Dead after 1 attempt", "Timer Scheduled"]);
        await Expect(tab.Page.Locator(".outcome")).ToHaveCountAsync(5);
        await tab.AssertAccessibleAsync();
        // The dead letter is large, so the page loads its error only now.
        await tab.Button("mailers").Last.ClickAsync();
        await Expect(tab.Page.GetByRole(AriaRole.Dialog)).ToContainTextAsync("The mail server has rejected 'Receipt'");
        await tab.Button("Close").ClickAsync();
        await tab.Button("Timer").ClickAsync();
        await tab.Button("Run timer now").ClickAsync();
        await tab.ShowsAsync("Run timer now?");
        await tab.Button("Run timer now").Last.ClickAsync();
        await Eventually.TrueAsync(() => host.Mailer.Sent.Any(sent => sent.Mail.Subject == "Survey"), "the timer fires");
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Operator_deletes_the_backlog_of_a_paused_tenant_and_resumes_the_tenant()
    {
        await using var host = await StartAsync(configure: services => services.AddRedisCoordinationCore()
            .ConfigureEvent<OrderPlaced>(events => events.FairnessKey = placed => placed.OrderId));
        var groups = host.Get<IConsumerGroups>();
        await groups.CreateAsync(Orders, "payments", StartPosition.Beginning);
        await groups.PauseKeyAsync(Orders, "payments", "north");
        await host.Publisher.PublishAsync(new OrderPlaced("north", 1));
        await Eventually.TrueAsync(
            async () => await groups.ListBacklogsAsync(Orders, "payments") is [{ Count: 1 }], "the event is sorted");
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await tab.Button("Delete backlog north in payments").ClickAsync();
        await tab.Page.GetByRole(AriaRole.Dialog).GetByRole(AriaRole.Button, new() { Name = "Delete" }).ClickAsync();
        await tab.ShowsAsync($"Deleted 1 event of north in the group payments of {Orders}.");
        Assert.Equal([new("north", 0, true)], await groups.ListBacklogsAsync(Orders, "payments"));

        await tab.Button("Resume north in payments").ClickAsync();
        await tab.ShowsAsync($"The tenant north is resumed in the group payments of {Orders}.");
        Assert.Empty(await groups.ListBacklogsAsync(Orders, "payments"));
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Summary_reports_a_group_without_instances_and_full_Redis_memory()
    {
        await using var host = await StartAsync();
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await Expect(tab.Page.Locator("h1")).ToHaveTextAsync("No problem found");

        await host.Get<IConsumerGroups>().CreateAsync(Orders, "archive", StartPosition.Beginning);
        await using var admin = await ConnectionMultiplexer.ConnectAsync($"{host.ConnectionString},allowAdmin=true");
        await admin.GetServers()[0].ConfigSetAsync("maxmemory", "1mb");

        await Expect(tab.Finding($"group:{Orders}:archive")).ToBeVisibleAsync();
        await tab.Finding("server:low-memory").ClickAsync();
        await Expect(tab.Page.Locator("table").First).ToContainTextAsync("% used");
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Job_that_cannot_be_read_hides_no_other_job()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var other = await StartAsync(servers.ConnectionString, configure: services => services
            .AddRedisCoordinationCore().AddRecurringJob<Payroll>("payroll", "0 0 29 2 *"));
        var rules = new RedisAccessRules("page")
            .Records("purchase")
            .Histories("wallet")
            .Handles("mailers", Mails)
            .Handles("payments", Orders)
            .Handles("sales", Orders)
            .Publishes("events:card-charged")
            .Jobs("reports/leap-day");
        await servers.Server.ExecuteAsync(default, ["ACL", "SETUSER", "page", "on", ">secret", .. $"{rules}".Split(' ')]);
        await using var host = await StartAsync($"{servers.ConnectionString},user=page,password=secret");
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await Expect(tab.Finding("unreadable:job:payroll")).ToContainTextAsync("The Redis user page lacks a permission");

        // A new service has a notice until it has searched for earlier work. Playwright does not wait if a locator is ambiguous.
        await Expect(tab.Page.Locator(".findings li")).ToHaveCountAsync(1);
        await Expect(tab.Page.Locator(".findings li")).ToHaveAttributeAsync("data-key", "unreadable:job:payroll");
        await tab.Link("Jobs").ClickAsync();

        await Expect(tab.Page.Locator("table")).ToContainTextAsync("reports/leap-day");
        await Expect(tab.Page.Locator("#view .banner")).ToContainTextAsync("The job payroll cannot be read");
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Read_only_user_sees_no_action_buttons_and_HTML_in_events_is_escaped()
    {
        const string Hostile = "<img src=x onerror=alert(1)>";
        await using var host = await StartAsync(mails: Hostile);
        await host.KillAsync(new MailRequested(Hostile, Hostile));
        await using var lease = await host.Get<ILeaseProvider>().AcquireAsync(Hostile);
        await host.Get<IRecurringJobs>().SetAsync("reports/leap-day", Hostile, "0 0 29 2 *");
        await using var tab = await OpenPage.SignInAsync(chromium, host, "vic");

        foreach (var (view, title) in new[] { ("Overview", "to look at"), ("Jobs", "Recurring"), ("Locks", "Locks"), ("Events", "Events") })
        {
            await tab.Link(view).ClickAsync();
            await Expect(tab.Page.Locator("h1")).ToContainTextAsync(title);
            await Expect(tab.Page.Locator("table").First).ToContainTextAsync(Hostile);
            await AssertHarmlessAsync();
        }
        await tab.Button("mail-requested").ClickAsync();
        await Expect(tab.Page.GetByRole(AriaRole.Dialog)).ToContainTextAsync(Hostile);
        await AssertHarmlessAsync();

        async Task AssertHarmlessAsync()
        {
            await Expect(tab.Page.Locator("img[src=x]")).ToHaveCountAsync(0);
            await Expect(tab.Page.Locator("button:text-matches('Pause|Run|Requeue|Delete')")).ToHaveCountAsync(0);
        }
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Dead_letter_links_to_its_trace_and_is_deleted_after_confirmation()
    {
        const string Trace = "0af7651916cd43dd8448eb211c80319c";
        await using var host = await StartAsync();
        await host.Get<RedisDeployment>().Database.StreamAddAsync(
            $"{Mails}:{{orders:0}}", [new("schema_version", 0), new("traceparent", $"00-{Trace}-b7ad6b7169203331-01")]);
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.Finding("dead-letters:mails").ClickAsync();
        await tab.Button("Event without a type").ClickAsync();
        await Expect(tab.Link(Trace)).ToHaveAttributeAsync("href", $"https://traces.example/detail/{Trace}");

        await tab.Button("Delete").Last.ClickAsync();
        await tab.ShowsAsync("Delete this dead letter?");
        Assert.Empty(host.Actions);
        await tab.Button("Delete").Last.ClickAsync();

        await tab.ShowsAsync("The dead letter was deleted.");
        Assert.Empty(await host.EventsAsync("dead"));
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Page_shows_the_progress_of_a_migration_and_the_record_that_blocks_it()
    {
        await using var servers = await OwnServers.StartAsync();
        await using (var old = await StartAsync(servers.ConnectionString))
        {
            await old.Get<IRedisStore>().WriteAsync(tx => Array.ForEach(["ann", "bob"], id => tx.Set(id, new Card(id, "1234"))));
        }

        await using var host = await StartAsync(servers.ConnectionString, configure: services => services
            .AddRedisCoordinationCore().Record<Card>(record => record.Index(s_cardNumber)));
        var health = host.Get<HealthCheckService>();
        await Eventually.TrueAsync(
            async () => (await health.CheckHealthAsync()).Entries["records"].Data.Findings().Contains(":Blocked", StringComparison.Ordinal),
            "the migration has waited for the reports of all instances, and is blocked",
            TimeSpan.FromSeconds(90));
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await tab.PressAsync(tab.Link("Services"));

        await Expect(tab.Page.Locator("table").Last).ToContainTextAsync(new Regex(@"\b2\b"));
        await tab.ShowsAsync("cannot have the same 'number'");
        await tab.AssertAccessibleAsync();
        await tab.TakePictureAsync("migration");
    }

    [ProgramFact(RequiredProgram.Chromium)]
    [Trait("Speed", "Long")]
    public async Task Page_does_not_look_healthy_while_Redis_is_unavailable()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var host = await StartAsync(servers.ConnectionString);
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.ShowsAsync("No problem found");

        servers.Server.Kill();

        await Expect(tab.Page.Locator(".findings a")).ToHaveTextAsync([ServiceFindings.Outage.Text]);
        await Expect(tab.Page.Locator(".tile b")).ToHaveTextAsync(["?", "?", "?", "?"]);
        await servers.Server.StartAsync();
        await tab.ShowsAsync("No problem found");
    }

    /// <summary>Also takes pictures. <c>PAGE_PICTURES</c> names their folder.</summary>
    [ProgramTheory(RequiredProgram.Chromium)]
    [Trait("Speed", "Long")]
    [InlineData("light", ColorScheme.Light, 1280)]
    [InlineData("dark", ColorScheme.Dark, 1280)]
    [InlineData("phone", ColorScheme.Light, 360)]
    public async Task Each_view_is_accessible_and_fits_the_screen(string name, ColorScheme colours, int width)
    {
        await using var host = await StartAsync();
        await host.KillAsync(new("5f0c9e2a", "Your order is confirmed", Card: new("Ada Lovelace", "4111")), new("b71d03c4", "Your refund"));
        await host.FailOnceAsync(new("5f0c9e2a-2", "Your order is on its way"));
        await host.Store.WriteAsync(tx => tx.Schedule(new MailRequested("5f0c9e2a", "How do you like your sofa?"), TimeSpan.FromDays(7)));
        await host.Get<IRedisStore>().WriteAsync(tx => tx.Set("5f0c9e2a", new Purchase("confirmed", new("Ada Lovelace", "4111"))));
        await host.ActAsync("groups/pause", new { stream = Orders, group = "sales" });
        await host.ActAsync("jobs/run", new { name = "reports/leap-day" });
        await using var lease = await host.Get<ILeaseProvider>().AcquireAsync("inventory_lock:sofa");
        await using var tab = await OpenPage.SignInAsync(chromium, host, colours: colours, width: width);
        await Task.WhenAll(Enumerable.Range(0, 37)
            .Select(n => host.Publisher.PublishAsync(new OrderPlaced(n == 0 ? "5f0c9e2a" : $"{n}", 499))));

        await CheckAsync("overview", " 37 ");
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

    private sealed class Payroll : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
