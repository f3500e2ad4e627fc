using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Testing;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using static AspireRedis.Pages.Tests.Support.PageHost;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests that each trouble is one finding, and the same one wherever it is shown.</summary>
public sealed class FindingTests(Chromium chromium) : IClassFixture<Chromium>
{
    private const string Job = "reports/leap-day";

    [Fact]
    public async Task Health_check_page_and_row_show_the_same_finding()
    {
        using var bound = new CancellationTokenSource(StartedAppHost.Bound);
        var builder = OwnModel.Create(RedisMode.Executable);
        builder.AddRedisServer("redis");
        await using var app = builder.Build();
        await app.StartAsync(bound.Token);
        await app.ResourceNotifications.WaitForResourceHealthyAsync("redis", WaitBehavior.WaitOnResourceUnavailable, bound.Token);
        await using (var host = await StartAsync(await app.GetConnectionStringAsync("redis", bound.Token)))
        {
            await host.ActAsync("groups/pause", new { stream = Mails, group = "mailers" });
            await host.Publisher.PublishAsync(new MailRequested("1", "Hello"));
            await AssertEverywhereAsync(host, "Warning group:mails:mailers (1) #paused-work");

            await host.ActAsync("groups/resume", new { stream = Mails, group = "mailers" });
            await Eventually.TrueAsync(() => !host.Mailer.Sent.IsEmpty, "the email is sent");
            await host.KillAsync(new MailRequested("2", "Hello"));
            await AssertEverywhereAsync(host, "Failure dead-letters:mails (1) #dead-letters");
        }

        await app.StopAsync();

        Task AssertEverywhereAsync(PageHost host, string expected) => Eventually.HoldsAsync(async () =>
        {
            var health = await CheckAsync(host, "consumers");
            var shown = Assert.Single(await host.ReadFindingsAsync());
            Assert.Equal((expected, expected), (health.Data.Findings(), shown.Line()));
            Assert.StartsWith($"{shown.Text("text")} {shown.Text("remedy")}", health.Description, StringComparison.Ordinal);
            Assert.True(app.ResourceNotifications.TryGetCurrentState("redis-group-mailers", out var row));
            Assert.Equal(health.Description, row.Snapshot.HealthReports.Single().ExceptionText);
        }, "all three show the finding");
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Paused_and_held_tenants_and_the_last_of_260_jobs_are_notices_that_health_ignores()
    {
        await using var host = await StartWithTenantsAsync();
        var jobs = host.Get<IRecurringJobs>();
        await Task.WhenAll(Enumerable.Range(1, 260).Select(n => jobs.SetAsync(Job, $"tenant-{n:000}", "0 1 29 2 *")));
        await jobs.PauseAsync(Job, "tenant-260");
        await host.Get<IConsumerGroups>().PauseKeyAsync(Mails, "mailers", "south");
        host.Mailer.Failure = _ => new RetryLaterException(TimeSpan.FromMinutes(30), RetryScope.FairnessKey);
        await host.QueueAsync("north", 2);
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        foreach (var key in (string[])["tenant:mailers:north", "tenant:mailers:south", $"paused-job:{Job}"])
        {
            await Expect(tab.Page.Locator($".findings .info[data-key='{key}']")).ToBeVisibleAsync();
        }

        await Expect(tab.Finding("tenant:mailers:north")).ToContainTextAsync(" 30 ");
        await Expect(tab.Finding("paused-job:")).ToContainTextAsync($"{Job}:tenant-260");
        await Expect(tab.Row("north").Locator(".badge")).ToHaveTextAsync("Held");
        Assert.Equal(HealthStatus.Healthy, (await CheckAsync(host, "consumers")).Status);
        Assert.Equal(HealthStatus.Healthy, (await CheckAsync(host, "jobs")).Status);

        await host.KillAsync(new MailRequested("west", "Hello"));
        await host.ActAsync("groups/pause", new { stream = Orders, group = "sales" });
        await Expect(tab.Page.Locator(".findings li").Nth(0)).ToHaveClassAsync("bad");
        await Expect(tab.Page.Locator(".findings li").Nth(1)).ToHaveClassAsync("warn");
        await tab.AssertAccessibleAsync();
        await tab.TakePictureAsync("findings");

        await tab.Finding("paused-job:").ClickAsync();
        await Expect(tab.Page.Locator("tbody b")).ToHaveTextAsync([$"{Job} (tenant-260)"]);
        await jobs.ResumeAsync(Job, "tenant-260");
        Assert.DoesNotContain(await host.ReadFindingsAsync(), finding => finding.Text("view") == "jobs");
    }

    [Fact]
    public async Task Viewer_sees_a_stuck_saga_and_a_failed_job_once_with_their_counts_and_names()
    {
        await using var host = await StartAsync(configure: services => services.AddRedisCoordinationCore()
            .AddSaga<Trip>(trip => trip.Step<Unbookable>("hotel", step => step.MaxUndoAttempts = 1)));

        await host.Store.WriteAsync(tx => tx.Start("1", new Trip("Oslo")));
        await host.ActAsync("jobs/run", new { name = Job });

        await Eventually.HoldsAsync(async () =>
        {
            await host.Get<InstanceReporter>().ReportAsync(default);
            var checks = $"{(await host.QueryAsync("overview")).GetProperty("instances")[0].GetProperty("failedChecks")}";
            Assert.Matches($"stuck-sagas:trip.*overdue-job:{Job}", checks);
            Assert.Equal(
                ["Failure stuck-sagas:trip (1) #saga-stuck", $"Warning overdue-job:{Job}:GivenUp () #job-overdue"],
                await host.ListFindingsAsync());
        }, "the health checks and the page have both findings");
    }

    [Fact]
    public async Task Stopped_service_names_only_the_groups_that_no_other_service_runs()
    {
        await using var host = await StartAsync();
        using var worker = await host.StartServiceAsync("Worker", redis => redis.AddHandler<Trip, Unbookable>("shared"));
        using var retired = await host.StartServiceAsync(
            "Retired", redis => redis.AddHandler<Trip, Unbookable>("shared").AddHandler<Trip, Unbookable>("own"));

        await retired.StopAsync();

        await Eventually.HoldsAsync(
            async () =>
            {
                var finding = Assert.Single(await host.ReadFindingsAsync());
                Assert.Equal("Failure stopped:Retired () #service-missing", finding.Line());
                Assert.Matches(@"\bown\b", finding.Text("text"));
                Assert.DoesNotContain("shared", finding.Text("text"), StringComparison.Ordinal);
            },
            "the page has one finding");
        await worker.StopAsync();
    }

    [Theory]
    [InlineData(60, false)]
    [InlineData(1, true)]
    public async Task Job_is_overdue_only_after_its_own_limit(int overdueAfterMinutes, bool isOverdue)
    {
        await using var host = await StartAsync();
        var limit = TimeSpan.FromMinutes(overdueAfterMinutes);
        using var service = await host.StartServiceAsync(
            "Payroll", redis => redis.AddRecurringJob<Unbookable>("payroll", "0 0 29 2 *", job => job.OverdueAfter = limit));
        var jobs = (RecurringJobs)service.Services.GetRequiredService<IRecurringJobs>();
        await jobs.GetAsync("payroll");
        await service.StopAsync();

        await jobs.ChangeAsync("payroll", argument: null, (state, now) => state.RequestedAt = now.AddMinutes(-2), default);

        Assert.Equal(isOverdue, (await host.ReadFindingsAsync()).Exists(finding => finding.Text("view") == "jobs"));
    }

    private static async Task<HealthReportEntry> CheckAsync(PageHost host, string name)
        => (await host.Get<HealthCheckService>().CheckHealthAsync(check => check.Name == name)).Entries[name];

    [RedisName("trip")]
    private sealed record Trip(string City);

    private sealed class Unbookable : IStep<Trip>, IUndo<Trip>, IEventHandler<Trip>, IRecurringJob
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => throw new PermanentFailureException("The hotel is full.");

        public Task UndoAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => throw new IOException("The hotel does not answer.");

        public Task HandleAsync(Trip message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;

        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
