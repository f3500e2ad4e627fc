using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using static AspireRedis.Pages.Tests.Support.PageHost;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests that a count, its tab, its list and its story agree.</summary>
public sealed class ListTests(Chromium chromium) : IClassFixture<Chromium>
{
    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Backlog_of_a_paused_tenant_is_waiting_until_it_is_deleted_and_then_acknowledged()
    {
        await using var host = await StartWithTenantsAsync();
        var groups = host.Get<IConsumerGroups>();
        await host.FailOnceAsync(new("east", "Hello"));
        await groups.PauseKeyAsync(Mails, "mailers", "north");
        await groups.PauseKeyAsync(Mails, "mailers", "south");
        await host.QueueAsync("north", 21);
        await host.QueueAsync("south", 2);
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await tab.Link("21 unfinished of north").ClickAsync();
        await tab.ShowsAsync("21 events shown.");
        await tab.TakePictureAsync("backlog");
        await tab.Link("Overview").ClickAsync();
        await tab.Link("23 waiting").First.ClickAsync();
        await tab.ShowsAsync("23 events shown.");
        await Expect(tab.Page.Locator(".tabs a")).ToHaveTextAsync(["Dead0", "Pending1", "Scheduled0", "Waiting23", "Acknowledged"]);
        await tab.Link("Pending").ClickAsync();
        await tab.ShowsAsync("1 event shown.");
        await tab.ShowStoryAsync("north-3");
        await tab.CompleteSearchAsync();
        await Expect(tab.Page.Locator(".outcome")).ToHaveTextAsync(["mailers Waiting"]);

        await groups.DeleteBacklogAsync(Mails, "mailers", "north");
        await tab.Button("Refresh").ClickAsync();

        await Expect(tab.Page.Locator(".outcome .badge.neutral")).ToHaveTextAsync(["Acknowledged"]);
        await tab.ShowsAsync("was handled, skipped or deleted");
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Tab_counts_only_the_dead_letters_of_the_selected_group()
    {
        await using var host = await StartAsync();
        await host.KillAsync(new("1", "Hello"), new("2", "Hello"), new("3", "Hello"));
        using var archive = await host.StartServiceAsync("Archive", redis => redis
            .ConfigureEvent<MailRequested>(mail => mail.Stream = Mails)
            .AddHandler<MailRequested, Refusing>("archive")
            .Partition("orders", 4).Event<MailRequested>(mail => mail.OrderId));
        await Task.WhenAll(Enumerable.Range(4, 5).Select(n => host.Publisher.PublishAsync(new MailRequested($"{n}", "Hello"))));
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await Expect(tab.Page.Locator(".tile b").First).ToHaveTextAsync("11");

        await tab.Page.GotoAsync($"{host.Url}operations/#events?state=dead&group=mailers");

        await tab.ShowsAsync("3 events shown.");
        await Expect(tab.Link("Dead")).ToHaveTextAsync("Dead3");
        await tab.Button("Delete all dead").ClickAsync();
        await tab.ShowsAsync("Delete 3 dead letters of the group mailers?");
        await archive.StopAsync();
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Waiting_has_one_number_which_includes_overdue_timers_but_no_stream_without_a_group()
    {
        await using var host = await StartAsync();
        await Task.WhenAll(Enumerable.Range(0, 7).Select(n => host.Publisher.PublishAsync(new CardCharged(n, new("Ada", "1")))));
        await host.Get<IConsumerGroups>().CreateAsync("events:reminder", "stopped", StartPosition.Beginning);
        await host.Publisher.PublishAsync(new Reminder("published"));
        await host.Store.WriteAsync(tx => tx.Schedule(new Reminder("overdue"), TimeSpan.FromMilliseconds(1)));
        await host.Store.WriteAsync(tx => tx.Schedule(new Reminder("later"), TimeSpan.FromDays(1)));
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await Expect(tab.Page.Locator(".tile b")).ToHaveTextAsync(["0", "0", "2", "2"]);
        await tab.Page.Locator(".tile", new() { HasText = "Waiting" }).ClickAsync();

        await Expect(tab.Link("Waiting")).ToHaveTextAsync("Waiting2");
        await Expect(tab.Page.Locator("tbody tr")).ToContainTextAsync(["published", "overdue"]);
        await tab.ShowsAsync("2 events shown.");
        await tab.Link("Without group 7").ClickAsync();
        await tab.ShowsAsync("7 events shown.");
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Story_shows_the_row_of_a_projection_and_the_record_that_blocks_it()
    {
        await using var host = await StartAsync(map: MapWithRows, configure: services => services.AddRedisCoordinationCore()
            .Record<Spending>(record => record.Projects<Wallet>(new Spending(0), wallet => wallet
                .On<CardCharged>((row, e) => new Spending(row.Total + (100 / e.Event.Amount))))));
        await ChargeAsync("ada", 4);
        await Eventually.TrueAsync(async () => await host.Store.GetAsync<Spending>("ada") is not null, "the row exists");
        await ChargeAsync("bob", 0);
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await Expect(tab.Row("spending@v1").Locator(".badge")).ToHaveTextAsync("Blocked");
        await tab.Link("Services").ClickAsync();
        await tab.Link("bob").ClickAsync();
        await Expect(tab.Page.Locator("#view .banner")).ToContainTextAsync("This record blocks spending@v1: ");
        await tab.TakePictureAsync("blocking-record");
        await tab.ShowStoryAsync("ada");

        await tab.ShowsAsync("Record spending@v1");
        await Expect(tab.Page.Locator(".record").First).ToHaveTextAsync("total25");
        await Expect(tab.Page.Locator("#view .banner")).ToHaveCountAsync(0);

        Task ChargeAsync(string id, int amount)
            => host.Store.TransactAsync(async tx => await tx.AppendAsync<Wallet>(id, new CardCharged(amount, new(id, "1"))));

        static void MapWithRows(WebApplication app) => app.MapOperatorPage(configure: page =>
        {
            Protect(page);
            page.Records.Add("spending");
        });
    }

    [RedisName("reminder")]
    private sealed record Reminder(string Text);

    [RedisName("spending")]
    private sealed record Spending(int Total);

    private sealed class Refusing : IEventHandler<MailRequested>
    {
        public Task HandleAsync(MailRequested message, EventContext context, CancellationToken cancellationToken)
            => throw new PermanentFailureException("The archive is closed.");
    }
}
