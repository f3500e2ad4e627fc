using System.Text.RegularExpressions;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Playwright;
using static AspireRedis.Pages.Tests.Support.PageHost;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests that the page offers to pause and resume only where that works, and names what an action has reached.</summary>
public sealed class PauseTests(Chromium chromium) : IClassFixture<Chromium>
{
    private static readonly TimeSpan s_hold = TimeSpan.FromMinutes(30);

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Only_groups_with_tenants_are_offered_and_the_result_names_the_group()
    {
        await using var worker = await StartWithTenantsAsync();
        await worker.Get<InstanceReporter>().ReportAsync(default);
        await using var host = await StartWithoutWorkAsync(worker.ConnectionString);
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await tab.Button("Pause a tenant").ClickAsync();
        await Expect(tab.Page.GetByRole(AriaRole.Dialog).Locator("option")).ToHaveTextAsync(["mailers of mails"]);
        await tab.Page.GetByLabel("Fairness key").FillAsync("acme");
        await tab.Page.Keyboard.PressAsync("Enter");

        await Expect(tab.Page.Locator("#notice")).ToHaveTextAsync("The tenant acme is paused in the group mailers of mails.");
        await worker.QueueAsync("acme", 2);
        Assert.Empty(worker.Mailer.Sent);
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Pause_of_a_group_names_its_stream_and_the_stream_that_keeps_running()
    {
        await using var host = await StartAsync(configure: services => services.AddRedisCoordinationCore()
            .AddHandler<MailRequested, Archive>("archive")
            .AddHandler<OrderPlaced, Archive>("archive"));
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await tab.Button("Pause archive of mails").ClickAsync();

        await Expect(tab.Page.Locator("#notice"))
            .ToHaveTextAsync($"The group archive of mails is paused in all instances. It still handles {Orders}.");
        await Expect(tab.Button("Pause a tenant")).ToHaveCountAsync(0);
    }

    [ProgramTheory(RequiredProgram.Chromium)]
    [InlineData(RetryScope.Group, "mailers of mails")]
    [InlineData(RetryScope.FairnessKey, "north in mailers")]
    public async Task Held_group_or_tenant_shows_the_end_of_its_wait_and_can_be_resumed(RetryScope scope, string subject)
    {
        await using var host = await StartWithTenantsAsync();
        host.Mailer.Failure = _ => new RetryLaterException(s_hold, scope);
        await host.Publisher.PublishAsync(new MailRequested("north", "Hello"));
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await Expect(tab.Row("Held").Locator("time")).ToHaveTextAsync([new Regex(@"^in (2[5-9]|30)\smin$")]);
        await tab.AssertAccessibleAsync();
        await tab.TakePictureAsync($"held-{scope}");
        host.Mailer.Failure = null;
        await tab.Button($"Resume {subject}").ClickAsync();

        await Eventually.TrueAsync(() => !host.Mailer.Sent.IsEmpty, "the email is sent");
        await Expect(tab.Row("Held")).ToHaveCountAsync(0);
    }

    [Fact]
    public async Task Delay_behind_a_hold_leads_to_other_advice_and_keeps_its_severity()
    {
        await using var host = await StartWithTenantsAsync();
        var groups = host.Get<IConsumerGroups>();
        host.Mailer.Failure = _ => new RetryLaterException(s_hold, RetryScope.FairnessKey);
        await host.QueueAsync("north", 1);
        await Eventually.TrueAsync(async () => (await DescribeAsync()).LongestTenantWait is not null, "the tenant is held");
        var behindTenant = await DescribeAsync() with { Consumers = 1, OldestPendingAge = TimeSpan.FromDays(1) };

        var ofLoad = Examine(behindTenant with { LongestTenantWait = null });
        Finding[] ofHolds = [Examine(behindTenant), Examine(behindTenant with { LongestTenantWait = null, HeldFor = s_hold })];

        Assert.All(ofHolds, finding => Assert.NotEqual(ofLoad.Remedy, finding.Remedy));
        Assert.All(ofHolds, finding => Assert.Equal(ofLoad.Severity, finding.Severity));

        async Task<ConsumerGroupStatus> DescribeAsync() => (await groups.DescribeAsync(Mails, "mailers"))!;

        static Finding Examine(ConsumerGroupStatus status) => Assert.Single(GroupFindings.Of(status, FindingLimits.OfObservers));
    }

    [Fact]
    public async Task Held_tenant_is_listed_beside_ten_larger_backlogs()
    {
        await using var host = await StartWithTenantsAsync();
        foreach (var tenant in Enumerable.Range(0, 10).Select(n => $"large-{n}"))
        {
            await host.Get<IConsumerGroups>().PauseKeyAsync(Mails, "mailers", tenant);
            await host.QueueAsync(tenant, 2);
        }

        host.Mailer.Failure = _ => new RetryLaterException(s_hold, RetryScope.FairnessKey);
        await host.QueueAsync("small", 1);

        await Eventually.HoldsAsync(
            async () =>
            {
                var streams = (await host.QueryAsync("overview")).GetProperty("streams").EnumerateArray();
                var mails = streams.Single(stream => stream.Text("name") == Mails);
                var held = mails.GetProperty("backlogs").EnumerateArray().Where(backlog => backlog.Text("heldFor") is not null);
                Assert.Equal("small", Assert.Single(held).Text("key"));
            },
            "the page lists the held tenant");
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Saga_shows_the_pause_of_its_group_a_waiting_abort_and_later_an_ignored_skip()
    {
        await using var host = await StartTripAsync(trip => trip.Step<Unanswered>("ticket", step =>
        {
            step.IsPivot = true;
            step.MaxAttempts = 1;
        }));
        var sagas = host.Get<ISagas>();
        await Eventually.TrueAsync(async () => await sagas.GetAsync<Trip>("trip-7") is { Status: SagaStatus.Stuck }, "it is stuck");
        await host.Get<IConsumerGroups>().PauseAsync("saga:trip", "saga-trip");
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        var actions = tab.Page.Locator("#view .actions button");
        await tab.Link("Sagas").ClickAsync();
        await tab.Link("trip-7").ClickAsync();
        await tab.ShowsAsync("The group saga-trip of saga:trip is paused.");
        await Expect(actions).ToHaveTextAsync(["Skip ticket", "Cancel the saga", "Abort the saga"]);

        await tab.Button("Abort the saga").ClickAsync();
        await tab.AnswerAsync("Abort it");

        await tab.ShowsAsync("An operator has requested an abort, which has not taken effect yet.");
        await Expect(actions).ToHaveCountAsync(0);
        await tab.AssertAccessibleAsync();
        await tab.TakePictureAsync("saga-paused");
        var visit = (await sagas.GetAsync<Trip>("trip-7"))!.Record.Visit;
        await host.ActAsync("sagas/skip", new { name = "trip", id = "trip-7", visit });
        await tab.ShowsAsync("an abort waits, a skip waits");
        await tab.Button("Resume saga-trip").ClickAsync();
        await tab.ShowsAsync("Ignored an operator's skip");
        await tab.ShowsAsync("kept until");
        await Expect(tab.Page.Locator("#view .banner:not(.bad)")).ToHaveCountAsync(0);
        Assert.Null((await sagas.GetAsync<Trip>("trip-7"))!.Record.QueuedRepairs);

        await tab.ShowStoryAsync("trip-7");
        await tab.CompleteSearchAsync();
        await tab.ShowsAsync("Reason for the undo: An operator has aborted the saga.");
        await Expect(tab.Row("Timer")).ToContainTextAsync("The ended saga trip will be deleted");
        await tab.TakePictureAsync("saga-story");
        await tab.Button("Timer").ClickAsync();
        await tab.ShowsAsync("This timer only deletes it");
        await Expect(tab.Page.GetByRole(AriaRole.Dialog)).Not.ToContainTextAsync("retry", new() { IgnoreCase = true });
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Cancellation_after_a_pivot_does_not_promise_an_undo()
    {
        await using var host = await StartTripAsync(trip => trip
            .Step<Answered>("ticket", step => step.IsPivot = true)
            .WaitFor<Arrived>("arrival", Timeout.InfiniteTimeSpan));
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.Page.GotoAsync($"{host.Url}operations/#sagas?name=trip&id=trip-7");
        await tab.ShowsAsync("after the pivot ticket");

        await tab.Button("Cancel the saga").ClickAsync();

        await tab.ShowsAsync("so nothing is undone");
        await tab.TakePictureAsync("cancel-after-pivot");
        await tab.AnswerAsync("End it after this round");
        await tab.ShowsAsync("a cancellation waits");
    }

    private static async Task<PageHost> StartTripAsync(Action<SagaBuilder<Trip>> declare)
    {
        var host = await StartAsync(configure: services => services.AddRedisCoordinationCore().AddSaga(declare));
        await host.Store.WriteAsync(tx => tx.Start("trip-7", new Trip("Oslo")));
        return host;
    }

    [RedisName("trip")]
    private sealed record Trip(string City);

    [RedisName("arrived")]
    private sealed record Arrived;

    private sealed class Answered : IStep<Trip>
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => Task.FromResult<Next<Trip>>(state);
    }

    private sealed class Unanswered : IStep<Trip>
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => throw new IOException("The reply was lost.");
    }

    private sealed class Archive : IEventHandler<MailRequested>, IEventHandler<OrderPlaced>
    {
        public Task HandleAsync(MailRequested message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;

        public Task HandleAsync(OrderPlaced message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
