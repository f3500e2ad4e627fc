using System.Text.Json;
using AspireRedis.Harness;
using AspireRedis.Pages.Tests.Support;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Reporting;

/// <summary>Tests which findings the page gets from the reports of the services, and who may read their errors.</summary>
public sealed class PageFindingTests
{
    private const string Secret = "swordfish";
    private const string Job = "reports/leap-day";

    [Fact]
    public async Task Dead_letters_and_stuck_sagas_stay_after_a_restart_without_their_code()
    {
        await using var page = await PageHost.StartAsync();
        string[] expected = ["Failure dead-letters:events:joined (1) #dead-letters", "Failure stuck-sagas:trip (1) #saga-stuck"];
        using (var old = await page.StartServiceAsync("Club", redis => AddTrips(redis).AddHandler<Joined, Failing>("welcome")))
        {
            await old.Store().WriteAsync(tx => tx.Publish(new Joined(Secret)));
            await old.Store().WriteAsync(tx => tx.Start("7", new Trip("Oslo")));
            await Eventually.HoldsAsync(async () => Assert.Equal(expected, await page.ListFindingsAsync()), "both are found");
            await old.StopAsync();
        }

        using var next = await page.StartServiceAsync("Club", _ => { });

        Assert.Superset(expected.ToHashSet(), (await page.ListFindingsAsync()).ToHashSet());
        Assert.Single(await page.ListAsync("events?state=dead&stream=events:joined"));
        Assert.Single(await page.ListAsync("sagas?name=trip&status=Stuck"));
        var health = await next.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync();
        Assert.Equal(expected[1], health.Entries["sagas"].Data.Findings());
        await next.StopAsync();
    }

    [Fact]
    public async Task Service_that_has_not_looked_for_former_work_is_a_notice()
    {
        await using var page = await PageHost.StartAsync();
        var deployment = page.Get<RedisDeployment>();
        var builder = TestHost.CreateBuilder(page.ConnectionString, "Club");
        builder.AddRedisCoordination().NamedAfterHost();
        using var unstarted = builder.Build();
        var report = unstarted.Services.GetRequiredService<InstanceReporter>().Describe();
        var json = JsonSerializer.Serialize(report, ReportJson.Default.InstanceReport);
        var now = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();

        await deployment.Database.HashSetAsync(deployment.UserKeys.Reports, report.Id, $"{now} {json}");

        Assert.Equal(["Notice searching:Club () #"], await page.ListFindingsAsync());
    }

    [Fact]
    public async Task Checks_whose_names_differ_in_a_digit_are_two_findings()
    {
        await using var page = await PageHost.StartAsync(configure: services => services.AddHealthChecks()
            .AddCheck("db1", () => HealthCheckResult.Degraded())
            .AddCheck("db2", () => HealthCheckResult.Unhealthy()));

        var findings = await page.ListFindingsAsync();

        Assert.Collection(
            findings,
            first => Assert.Matches("^Failure check:.+:db2 ", first),
            second => Assert.Matches("^Warning check:.+:db1 ", second));
    }

    [Fact]
    public async Task Ended_program_is_a_notice_unless_it_has_a_group_or_an_endpoint()
    {
        await using var page = await PageHost.StartAsync();
        using var import = await page.StartServiceAsync("Import", _ => { });
        using var worker = await page.StartServiceAsync("Worker", redis => redis.AddHandler<Joined, Failing>("welcome"));
        var builder = TestHost.CreateWebBuilder(page.ConnectionString);
        builder.Configuration["Redis:ApplicationName"] = "Web";
        builder.AddRedisCoordination();
        await using var web = builder.Build();
        await web.StartAsync();
        await import.Store().WriteAsync(tx => tx.Set("7", new Trip("Oslo")));

        await Task.WhenAll(import.StopAsync(), worker.StopAsync(), web.StopAsync());

        Assert.Equal(
            ["Failure stopped:Web () #service-missing", "Failure stopped:Worker () #service-missing", "Notice stopped:Import () #"],
            (await page.ListFindingsAsync()).Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task Failed_job_has_its_cause_and_only_an_operator_reads_the_message()
    {
        await using var page = await PageHost.StartAsync();

        await page.ActAsync("jobs/run", new { name = Job });

        await Eventually.HoldsAsync(
            async () => Assert.Equal([$"Warning overdue-job:{Job}:GivenUp () #job-overdue"], await page.ListFindingsAsync()),
            "the job is given up");
        Assert.EndsWith("InvalidOperationException: The disk is full.", Assert.Single(await page.ReadFindingsAsync("ann")).Text("text"));
        Assert.EndsWith("InvalidOperationException: [hidden]", Assert.Single(await page.ReadFindingsAsync()).Text("text"));
    }

    [Fact]
    public async Task Finding_links_to_the_runbooks_at_the_address_of_the_application()
    {
        await using var page = await PageHost.StartAsync(map: app => app.MapOperatorPage(configure: options =>
        {
            PageHost.Protect(options);
            options.RunbooksUrl = new Uri("https://docs.example/runbooks");
        }));

        await page.KillAsync(new MailRequested("1", "Hello"));

        Assert.Equal("https://docs.example/runbooks#dead-letters", Assert.Single(await page.ReadFindingsAsync()).Text("runbookUrl"));
    }

    [Fact]
    public async Task Error_of_a_projection_hides_fields_and_shows_a_viewer_the_words_of_the_library()
    {
        await using var page = await PageHost.StartAsync();
        using var club = await page.StartServiceAsync(
            "Club", redis => AddRows(redis, joined => throw new FormatException($"No such user {joined.Password}.")));
        var ids = Enumerable.Range(1, 12).Select(number => $"m{number}").ToList();

        await Task.WhenAll(ids.Select(id => club.Store().TransactAsync(tx => tx.AppendAsync<Member>(id, new Joined(Secret)))));

        await Eventually.HoldsAsync(
            async () =>
            {
                await club.Services.GetRequiredService<InstanceReporter>().ReportAsync(default);
                Assert.Equal(ids.Count, (await ReasonsAsync("ann")).Count);
            },
            "all records are blocked");
        Assert.Contains(await ReasonsAsync("ann"), reason => reason.EndsWith("No such user [hidden].", StringComparison.Ordinal));
        Assert.All(await ReasonsAsync("vic"), reason => Assert.Matches(@"\b1\b.*FormatException", reason));
        Assert.DoesNotContain("No such user", $"{await page.QueryAsync("overview")}");
        Assert.DoesNotContain(Secret, $"{await page.QueryAsync("overview", "ann")}");
        await club.StopAsync();

        async Task<List<string>> ReasonsAsync(string user)
        {
            var instances = (await page.QueryAsync("overview", user)).GetProperty("instances").EnumerateArray();
            var migrations = instances.SelectMany(instance => instance.GetProperty("migrations").EnumerateArray());
            var records = migrations.SelectMany(migration => migration.GetProperty("blockingRecords").EnumerateArray());
            return [.. records.Select(record => record.Text("reason")!)];
        }
    }

    [Fact]
    public async Task First_build_beside_an_older_instance_is_one_finding()
    {
        await using var page = await PageHost.StartAsync();
        using var old = await page.StartServiceAsync("Club", redis => AddMembers(redis));
        await old.Store().TransactAsync(tx => tx.AppendAsync<Member>("ann", new Joined(Secret)));
        using var gate = new ManualResetEventSlim();
        using var next = await page.StartServiceAsync(
            "Club", redis => AddRows(redis, _ => new MemberRow(gate.Wait(Eventually.DefaultBound))));
        var reporter = next.Services.GetRequiredService<InstanceReporter>();

        await Eventually.HoldsAsync(
            async () =>
            {
                await reporter.ReportAsync(default);
                Assert.Equal(["records", "redis-coordination"], reporter.Describe().FailedChecks.Select(check => check.Name).Order());
            },
            "two checks report the build");

        Assert.StartsWith("Warning records:member-row@v1:Running ", Assert.Single(await page.ListFindingsAsync()));
        gate.Set();
        await Task.WhenAll(old.StopAsync(), next.StopAsync());
    }

    [Fact]
    public async Task Viewer_reads_the_reason_for_an_abort_but_not_that_of_the_application()
    {
        await using var page = await PageHost.StartAsync();
        using var travel = await page.StartServiceAsync(
            "Travel", redis => redis.AddSaga<Trip>(trip => trip.WaitFor<Joined>("member", TimeSpan.FromDays(1))));
        await travel.Store().WriteAsync(tx => Array.ForEach(["7", "8"], id => tx.Start(id, new Trip("Oslo"))));
        await UntilAsync("7", "Waiting");
        await UntilAsync("8", "Waiting");

        var seen = (await ReadAsync("7")).GetProperty("saga");
        await page.ActAsync(
            "sagas/abort", new { name = "trip", id = "7", visit = seen.GetProperty("visit"), calls = seen.GetProperty("calls") });
        await travel.Store().WriteAsync(tx => tx.Cancel<Trip>("8", $"Ann has written: {Secret}"));
        await UntilAsync("7", "Undone");
        await UntilAsync("8", "Undone");

        Assert.Equal(SagaNotes.Aborted, (await ReadAsync("7")).Text("undoReason"));
        Assert.DoesNotContain("[hidden]", $"{await ReadAsync("7")}");
        Assert.DoesNotMatch($"Ann has|{Secret}", $"{await ReadAsync("8")}");
        await travel.StopAsync();

        Task<JsonElement> ReadAsync(string id) => page.QueryAsync($"sagas?name=trip&id={id}");

        Task UntilAsync(string id, string status) => Eventually.TrueAsync(
            async () => (await ReadAsync(id)).TryGetProperty("saga", out var saga) && saga.Text("status") == status, $"{id} is {status}");
    }

    private static RedisCoordinationBuilder AddTrips(RedisCoordinationBuilder redis)
        => redis.AddSaga<Trip>(trip => trip.Step<Failing>("hotel", step => step.MaxUndoAttempts = 1));

    private static RedisCoordinationBuilder AddMembers(RedisCoordinationBuilder redis)
        => redis.Record<Member>(record => record.StartsWith<Joined>(_ => new Member(IsActive: true)));

    private static void AddRows(RedisCoordinationBuilder redis, Func<Joined, MemberRow> project) => AddMembers(redis).Record<MemberRow>(
        record => record.Projects<Member>(
            new MemberRow(IsActive: false), member => member.On<Joined>((_, joined) => project(joined.Event))));

    [RedisName("joined")]
    private sealed record Joined(string Password);

    [RedisName("member")]
    private sealed record Member(bool IsActive);

    [RedisName("member-row")]
    private sealed record MemberRow(bool IsActive);

    [RedisName("trip")]
    private sealed record Trip(string City);

    private sealed class Failing : IStep<Trip>, IUndo<Trip>, IEventHandler<Joined>
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => throw new PermanentFailureException("The hotel is full.");

        public Task UndoAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => throw new IOException("The hotel does not answer.");

        public Task HandleAsync(Joined message, EventContext context, CancellationToken cancellationToken)
            => throw new PermanentFailureException("The address is unknown.");
    }
}
