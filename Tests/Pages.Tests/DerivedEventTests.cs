using System.Text.Json.Serialization;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Playwright;
using static AspireRedis.Pages.Tests.Support.PageHost;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests how the page shows derived events and the cases of a union.</summary>
public sealed class DerivedEventTests(Chromium chromium) : IClassFixture<Chromium>
{
    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Story_shows_each_derived_event_with_its_name_and_its_fields_except_hidden_ones()
    {
        await using var host = await StartAsync(
            map: app => app.MapOperatorPage(configure: page =>
            {
                Protect(page);
                page.Records.Add("locker");
            }),
            configure: services => services.AddRedisCoordinationCore().Record<Locker>(record => record
                .StartsWith<LockerEvent>(_ => new Locker(Changes: 0))
                .Fold<Happening>((locker, _) => new Locker(locker.Changes + 1))));
        await host.Store.TransactAsync(async tx =>
        {
            await tx.AppendAsync<Locker>("locker-7", new Rented("locker-7", long.MaxValue, Password: "swordfish"));
            await tx.AppendAsync<Locker>("locker-7", new Jammed("left"));
            await tx.AppendAsync<Locker>("locker-7", new Returned(Days: 3));
        });
        await host.Get<InstanceReporter>().ReportAsync(CancellationToken.None);
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await tab.ShowStoryAsync("locker-7");

        await tab.CompleteSearchAsync();
        var history = tab.Page.Locator(".story").First;
        await Expect(history.Locator("b")).ToHaveTextAsync(["locker-event: rented", "fault: jammed", "returned"]);
        await Expect(history.Locator("code")).ToHaveTextAsync(
            [$"lockerId: locker-7 cents: {long.MaxValue} password: [hidden]", "hinge: left", "days: 3"]);

        // The search finds the id in a property that only the derived event has.
        await Expect(tab.Page.Locator(".story").Last.Locator("b")).ToHaveTextAsync(["locker-event: rented"]);
        await tab.Button("No group").ClickAsync();
        await Expect(tab.Page.GetByRole(AriaRole.Dialog).Locator(".fields").First).ToContainTextAsync("[hidden]");
        Assert.DoesNotContain("swordfish", await tab.Page.ContentAsync(), StringComparison.Ordinal);

        const string Query = "events?stream=events:locker-event&state=waiting";
        Assert.Single(await host.ListAsync($"{Query}&search=lockerId%3Dlocker-7"));
        Assert.Empty(await host.ListAsync($"{Query}&id=swordfish"));
        Assert.Empty(await host.ListAsync($"{Query}&search=password%3Dswordfish"));
    }

    [RedisName("locker")]
    private sealed record Locker(int Changes);

    [RedisName("locker-event")]
    private closed record LockerEvent;

    [RedisName("rented")]
    private sealed record Rented(string LockerId, long Cents, string Password) : LockerEvent;

    [RedisName("fault")]
    [JsonPolymorphic(TypeDiscriminatorPropertyName = "kind")]
    [JsonDerivedType(typeof(Jammed), "jammed")]
    private abstract record Fault;

    private sealed record Jammed(string Hinge) : Fault;

    [RedisName("returned")]
    private sealed record Returned(int Days);

    private union Happening(Fault, Returned);
}
