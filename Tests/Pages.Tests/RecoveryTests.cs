using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using Microsoft.Playwright;
using static AspireRedis.Pages.Tests.Support.PageHost;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests that a view admits what it could not read, and catches up by itself.</summary>
public sealed class RecoveryTests(Chromium chromium) : IClassFixture<Chromium>
{
    // Each view, with a part of what it shows once it has read everything.
    private static readonly (string Address, string Result)[] s_views =
    [
        ("events?search=Hello", "1 result in 2 events. The search is complete."),
        ("events?state=dead", "has rejected 'Hello'"),
        ("story?id=1", "The search is complete."),
        ("locks", "No lock is in use."),
        ("jobs", "0 0 29 2 *"),
    ];

    [ProgramFact(RequiredProgram.Chromium)]
    [Trait("Speed", "Long")]
    public async Task Views_that_were_opened_in_an_outage_read_again_when_it_ends()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var host = await StartAsync(servers.ConnectionString);
        await host.KillAsync(new MailRequested("1", "Hello"));
        var tabs = await Task.WhenAll(s_views.Select(_ => OpenPage.SignInAsync(chromium, host)));

        servers.Server.Kill();
        await Task.WhenAll(tabs.Select((tab, index) => OpenIncompleteAsync(tab, host, s_views[index].Address)));
        await servers.Server.StartAsync();

        await Task.WhenAll(tabs.Select((tab, index) => CatchesUpAsync(tab, s_views[index].Result)));
        await Expect(tabs[2].Page.Locator(".outcome .badge")).ToHaveTextAsync(["Given up", "Dead"]);
        await Task.WhenAll(tabs.Select(tab => tab.DisposeAsync().AsTask()));
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Views_catch_up_after_an_outage_of_only_the_overview_or_only_their_own_requests()
    {
        await using var host = await StartAsync();
        await host.KillAsync(new MailRequested("1", "Hello"));
        var overview = (await host.QueryAsync("overview", "ann")).Deserialize<JsonObject>()!;
        overview["streams"]!.AsArray().Single(stream => (string?)stream!["name"] == Mails)!["error"] = "Redis is unavailable.";
        var refusal = new RouteFulfillOptions { Status = 503, Json = new { detail = "Redis is unavailable." } };

        await Task.WhenAll(
        [
            .. s_views.Select(view => CheckAsync(view, new Regex("/api/(events|records|locks|jobs)"), refusal)),
            .. s_views[..3].Select(view => CheckAsync(view, new Regex("/api/overview"), new() { Body = overview.ToJsonString() })),
        ]);

        async Task CheckAsync((string Address, string Result) view, Regex requests, RouteFulfillOptions answer)
        {
            await using var tab = await OpenPage.SignInAsync(chromium, host);
            await tab.Page.RouteAsync(requests, route => route.FulfillAsync(answer));
            await OpenIncompleteAsync(tab, host, view.Address);

            await tab.Page.UnrouteAllAsync();

            await CatchesUpAsync(tab, view.Result);
        }
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Overview_marks_its_figures_as_old_while_Redis_is_frozen()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var host = await StartAsync(servers.ConnectionString);
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await Expect(tab.Page.Locator("h1")).ToHaveTextAsync("No problem found");

        servers.Server.Freeze();
        try
        {
            await Expect(tab.Page.Locator("#slow")).ToContainTextAsync("The data below may be out of date.");
            await Expect(tab.Page.Locator("h1")).Not.ToHaveTextAsync("No problem found", new() { Timeout = 1000 });
            await tab.TakePictureAsync("slow");
        }
        finally
        {
            servers.Server.Thaw();
        }

        await Expect(tab.Page.Locator("h1")).ToHaveTextAsync("No problem found");
        await Expect(tab.Page.Locator("#slow")).ToBeHiddenAsync();
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Story_shows_the_outcome_of_each_requested_retry()
    {
        await using var host = await StartAsync();
        await host.FailOnceAsync(new("1", "Hello"));
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        var outcome = tab.Page.Locator(".outcome");
        await tab.ShowStoryAsync("1");
        await tab.CompleteSearchAsync();

        host.Mailer.Failure = _ => new IOException("It fails again.");
        await RetryAsync();
        await Expect(outcome).ToHaveTextAsync(["mailers Retrying after 2 attemptsSystem.IO.IOException: It fails again."]);

        host.Mailer.Failure = null;
        await RetryAsync();
        await Expect(outcome.Locator(".badge")).ToHaveTextAsync(["Acknowledged"]);

        async Task RetryAsync()
        {
            await outcome.GetByRole(AriaRole.Button).ClickAsync();
            await tab.AnswerAsync("Retry now");
        }
    }

    private static async Task OpenIncompleteAsync(OpenPage tab, PageHost host, string address)
    {
        var view = tab.Page.Locator("#view");
        await tab.Page.GotoAsync($"{host.Url}operations/#{address}");
        await Expect(view.Locator(".banner.bad").First).ToBeVisibleAsync();
        await Expect(view.Locator("progress")).ToHaveCountAsync(0);
        Assert.DoesNotContain("is complete", await view.TextContentAsync(), StringComparison.Ordinal);
    }

    private static async Task CatchesUpAsync(OpenPage tab, string result)
    {
        await tab.ShowsAsync(result);
        await Expect(tab.Page.Locator("#view .banner.bad")).ToHaveCountAsync(0);
    }
}
