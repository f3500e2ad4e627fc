using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using static AspireRedis.Pages.Tests.Support.PageHost;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests that paging through an unchanged list shows each row exactly once.</summary>
public sealed class PagingTests(Chromium chromium) : IClassFixture<Chromium>
{
    private const int Count = 120;

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Dead_letter_is_listed_even_if_its_id_is_that_of_the_entry_of_another()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var host = await StartAsync(servers.ConnectionString);

        // Both streams now count up within one millisecond, as they do during a burst.
        var key = $"{Mails}:{new Partitions("orders", 4).TagOf("1")}";
        var time = DateTimeOffset.UtcNow.AddHours(1).ToUnixTimeMilliseconds();
        await servers.Server.ExecuteAsync(default, "XSETID", key, $"{time}-0");
        await servers.Server.ExecuteAsync(default, "XADD", StreamKeys.DeadLettersOf(key), "MAXLEN", "0", $"{time}-1", "a", "b");
        await host.KillAsync([.. Enumerable.Range(0, 40).Select(number => new MailRequested("1", $"Hello {number}"))]);
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await tab.Link("Events").ClickAsync();
        await tab.ShowsAsync("40 events shown.");
        await Expect(tab.Page.Locator("tbody tr")).ToHaveCountAsync(40);

        // The search also reads the acknowledged entries of these dead letters, which it must not list.
        await tab.SearchAsync("Hello");
        await tab.ShowsAsync("40 results in 80 events. The search is complete.");
    }

    [ProgramFact(RequiredProgram.Chromium)]
    [Trait("Speed", "Long")]
    public async Task Each_state_lists_each_event_of_all_partitions_once()
    {
        await using var host = await StartWithTenantsAsync();
        var groups = host.Get<IConsumerGroups>();
        await PublishAsync("done");
        await Eventually.TrueAsync(() => host.Mailer.Sent.Count == Count, "the emails are sent");
        await host.KillAsync(MailsOf("dead"));
        host.Mailer.Failure = _ => new IOException("The mail server is down.");
        await PublishAsync("pending");
        await Eventually.TrueAsync(async () => (await host.EventsAsync("pending", "is down")).Count == Count, "the emails have failed");

        // The group has read one half of the waiting events, and not the other.
        var waiting = MailsOf("waiting");
        await groups.PauseKeyAsync(Mails, "mailers", "north");
        await Task.WhenAll(waiting[..60].Select(mail => host.Publisher.PublishAsync(mail with { OrderId = "north" })));
        await Eventually.TrueAsync(
            async () => (await host.QueryAsync($"keys?stream={Mails}&group=mailers&key=north")).GetProperty("count").GetInt32() == 60,
            "the group has read the emails");
        await groups.PauseAsync(Mails, "mailers");
        await Task.WhenAll(waiting[60..].Select(mail => host.Publisher.PublishAsync(mail with { OrderId = "north" })));

        // All timers are due at once, so only their ids can order them.
        var dueAt = DateTimeOffset.UtcNow.AddDays(1);
        var partitions = new Partitions("orders", 4);
        foreach (var timers in MailsOf("scheduled").GroupBy(mail => partitions.NumberOf(mail.OrderId)))
        {
            await host.Store.WriteAsync(tx => timers.ToList().ForEach(timer => tx.Schedule(timer, dueAt)));
        }

        await using var tab = await OpenPage.SignInAsync(chromium, host);
        foreach (var state in (string[])["dead", "pending", "waiting", "scheduled"])
        {
            Assert.Equal(SubjectsOf(state), await ListAsync(state));
        }

        Assert.Equal([.. SubjectsOf("dead"), .. SubjectsOf("done")], await ListAsync("done"));

        Task PublishAsync(string state) => Task.WhenAll(MailsOf(state).Select(mail => host.Publisher.PublishAsync(mail)));

        async Task<List<string>> ListAsync(string state)
        {
            await tab.Page.GotoAsync($"{host.Url}operations/#events?state={state}&stream={Mails}");
            await tab.Page.ReloadAsync();
            var more = tab.Button("Show more");
            await Expect(more).ToBeVisibleAsync();
            while (await more.IsVisibleAsync())
            {
                await more.ClickAsync();
                await Expect(tab.Page.Locator(".status [aria-busy=false]")).ToBeVisibleAsync();
            }

            var payloads = await tab.Page.Locator("tbody code").AllTextContentsAsync();
            return [.. payloads.Select(payload => payload.Split("subject: ")[1].Split(' ')[0]).Order(StringComparer.Ordinal)];
        }
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Sagas_are_listed_once_and_the_list_returns_to_its_first_page_when_they_change()
    {
        await using var host = await StartAsync();
        using var travel = await host.StartServiceAsync("travel", redis => redis.AddSaga<Trip>(trip => trip.Step<Failing>("ticket", step =>
        {
            step.IsPivot = true;
            step.MaxAttempts = 1;
        })));
        var ids = Enumerable.Range(0, Count).Select(number => $"trip-{number:000}").ToList();
        await travel.Services.GetRequiredService<IRedisStore>().WriteAsync(tx => ids.ForEach(id => tx.Start(id, new Trip())));
        await Eventually.TrueAsync(async () => (await host.ListAsync("sagas?name=trip&status=stuck")).Count == Count, "all are stuck");
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        var links = tab.Page.Locator("tbody a");
        await tab.Link("Sagas").ClickAsync();
        await Expect(links).ToHaveCountAsync(50);

        List<string> listed = [.. await links.AllTextContentsAsync()];
        while (await tab.Link("Next page").IsVisibleAsync())
        {
            await tab.Link("Next page").ClickAsync();
            await Expect(links.Last).Not.ToHaveTextAsync(listed[^1]);
            listed.AddRange(await links.AllTextContentsAsync());
        }

        Assert.Equal(ids, listed.Order(StringComparer.Ordinal));

        await tab.Button("Retry all now").ClickAsync();

        await tab.ShowsAsync("The request to retry is queued for 120 sagas.");
        await Expect(links).ToHaveCountAsync(50);
        Assert.DoesNotContain("cursor", tab.Page.Url, StringComparison.Ordinal);

        // Sagas that change by themselves can also leave a cursor behind all of them.
        var cursor = new IndexEntry(Id: "trip-000", Score: 0).ToCursor();
        await tab.Page.GotoAsync($"{tab.Page.Url}&cursor={Uri.EscapeDataString(cursor)}");
        await Eventually.TrueAsync(() => !tab.Page.Url.Contains("cursor", StringComparison.Ordinal), "the list leaves the empty page");
        await Expect(links).ToHaveCountAsync(50);
        await travel.StopAsync();
    }

    private static MailRequested[] MailsOf(string state)
        => [.. SubjectsOf(state).Select(subject => new MailRequested(subject, subject))];

    private static IEnumerable<string> SubjectsOf(string state) => Enumerable.Range(0, Count).Select(number => $"{state}-{number:000}");

    [RedisName("trip")]
    private sealed record Trip;

    private sealed class Failing : IStep<Trip>
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => throw new IOException("The reply was lost.");
    }
}
