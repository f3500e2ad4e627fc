using System.Net;
using System.Text.Json;
using AspireRedis.Harness;
using AspireRedis.Pages.Tests.Support;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using static AspireRedis.Pages.Tests.Support.PageHost;

namespace AspireRedis.Coordination.Tests.AspNetCore;

/// <summary>Tests the endpoints of the page for operators. Pages.Tests has more tests, and those that need a browser.</summary>
[Trait("Speed", "Fast")]
public sealed class OperatorPageTests
{
    private const string Exports = "exports";

    [Fact]
    public async Task Operator_page_controls_the_stream_and_job_of_a_worker_that_has_no_HTTP_server()
    {
        await using var host = await StartAsync();
        using var worker = await StartWorkerAsync(host);
        await worker.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Export("a"));
        await Eventually.TrueAsync(async () => (await DeadExportsAsync()).Count == 1, "the page finds the dead letter");
        await Eventually.TrueAsync(async () => (await host.ListAsync("jobs?name=cleanup")).Count == 1, "the page finds the job");

        await host.ActAsync("dead-letters/delete", new { stream = Exports, id = (await DeadExportsAsync())[0].Text("id") });
        await host.ActAsync("jobs/pause", new { name = "cleanup" });

        Assert.Empty(await DeadExportsAsync());
        Assert.True((await worker.Services.GetRequiredService<IRecurringJobs>().GetAsync("cleanup"))!.IsPaused);
        await worker.StopAsync();

        Task<List<JsonElement>> DeadExportsAsync() => host.ListAsync($"events?state=dead&stream={Exports}");
    }

    [Fact]
    public async Task Operator_can_list_pause_and_delete_the_queued_events_of_one_tenant()
    {
        await using var host = await StartAsync();
        using var worker = await StartWorkerAsync(host, isFair: true);
        var groups = worker.Services.GetRequiredService<IConsumerGroups>();
        await groups.CreateAsync(Exports, "exporters", StartPosition.Beginning);
        var key = new { stream = Exports, group = "exporters", key = "a" };

        await host.ActAsync("keys/pause", key);
        await worker.Services.GetRequiredService<IEventPublisher>().PublishAsync(new Export("a"));

        await Eventually.TrueAsync(
            async () => await BacklogsAsync() == """[{"group":"exporters","key":"a","count":1,"isPaused":true,"heldFor":null}]""",
            "the page lists the key");
        Assert.Equal(1, (await host.ActAsync("keys/delete", key)).GetProperty("count").GetInt32());
        await host.ActAsync("keys/resume", key);
        Assert.Equal("[]", await BacklogsAsync());
        await host.ActAsync("keys/pause", key with { group = "other" }, HttpStatusCode.NotFound);
        await host.ActAsync("keys/pause", key with { key = "\n" }, HttpStatusCode.BadRequest);
        await worker.StopAsync();

        async Task<string> BacklogsAsync()
        {
            var streams = (await host.QueryAsync("overview")).GetProperty("streams").EnumerateArray();
            return streams.Single(stream => stream.Text("name") == Exports).GetProperty("backlogs").GetRawText();
        }
    }

    [Fact]
    public async Task Stopped_service_stays_listed_until_an_operator_removes_it()
    {
        await using var host = await StartAsync();
        using var worker = await StartWorkerAsync(host);
        Assert.True(Assert.Single(await InstancesAsync(host, "Worker")).GetProperty("isRunning").GetBoolean());
        await host.ActAsync("services/forget", new { name = "Worker" }, HttpStatusCode.NotFound);

        await worker.StopAsync();

        await Eventually.TrueAsync(
            async () => !(await InstancesAsync(host, "Worker")).Single().GetProperty("isRunning").GetBoolean(), "the worker has stopped");
        Assert.Empty(await host.ListAsync($"events?state=dead&stream={Exports}"));
        await host.ActAsync("services/forget", new { name = "Worker" });
        Assert.Empty(await InstancesAsync(host, "Worker"));
    }

    [Fact]
    public async Task Instance_without_heartbeats_is_shown_as_stopped_until_it_is_replaced()
    {
        await using var host = await StartAsync();
        var reporter = host.Get<InstanceReporter>();
        var database = host.Get<RedisDeployment>().Database;
        var reports = host.Get<RedisDeployment>().UserKeys.Reports;
        await reporter.ReportAsync(default);
        foreach (var service in (string[])["Worker", "Other"])
        {
            var crashed = reporter.Describe() with { Id = $"{Guid.Empty:N}{service}", Service = service };
            var json = JsonSerializer.Serialize(crashed, ReportJson.Default.InstanceReport);
            await database.HashSetAsync(reports, crashed.Id, $"1000 {json}");
        }
        await database.HashSetAsync(reports, "unreadable", "1000 {}");
        Assert.False(Assert.Single(await InstancesAsync(host, "Worker")).GetProperty("isRunning").GetBoolean());

        using var worker = await StartWorkerAsync(host);

        Assert.False(await database.HashExistsAsync(reports, $"{Guid.Empty:N}Worker"));
        Assert.Single(await InstancesAsync(host, "Other"));
        await worker.StopAsync();
    }

    [Fact]
    public async Task Page_shows_the_failed_health_checks_of_another_instance()
    {
        await using var host = await StartAsync();
        await using var other = await StartAsync(host.ConnectionString, configure: services => services.AddHealthChecks()
            .AddCheck("gateway", () => HealthCheckResult.Degraded("The gateway is slow."))
            .AddCheck("disk", () => throw new IOException("The disk is missing.")));
        await other.Get<InstanceReporter>().ReportAsync(default);

        var instances = await InstancesAsync(host, "Orders.Api");

        var checks = instances[1].GetProperty("failedChecks").EnumerateArray().Select(check => $"{check}").ToList();
        Assert.Contains("""{"name":"gateway","description":"[hidden]","isUnhealthy":false}""", checks);
        Assert.Contains("The gateway is slow.", $"{await host.QueryAsync("overview", "ann")}", StringComparison.Ordinal);
        Assert.Contains("""{"name":"disk","description":"IOException: [hidden]","isUnhealthy":true}""", checks);
    }

    [Theory]
    [InlineData("delete-all")]
    [InlineData("requeue-all")]
    public async Task Bulk_action_affects_only_the_dead_letters_that_the_operator_confirmed(string action)
    {
        await using var host = await StartAsync();
        await host.KillAsync(new("1", "Old"), new("2", "Old"));
        var counted = await host.QueryAsync($"dead-letters?stream={Mails}");
        await host.KillAsync([.. Enumerable.Range(0, 12).Select(n => new MailRequested($"{n}", "New"))]);

        var result = await host.ActAsync($"dead-letters/{action}", new { stream = Mails, until = counted.GetProperty("until") });

        Assert.Equal(2, counted.GetProperty("count").GetInt32());
        Assert.Equal(2, result.GetProperty("count").GetInt32());
        Assert.Equal(Enumerable.Repeat("New", 12), (await host.EventsAsync("dead")).Select(letter => letter.Field("subject")));
        await host.ActAsync($"dead-letters/{action}", new { stream = Mails, until = (string[])["1-1"] }, HttpStatusCode.BadRequest);
    }

    [Fact]
    public async Task Cancelling_an_earlier_job_run_does_not_cancel_the_current_run()
    {
        const string Job = "reports/leap-day";
        await using var host = await StartAsync();
        var jobs = host.Get<IRecurringJobs>();
        await jobs.SetAsync(Job, "7", "0 1 29 2 *");
        await jobs.RunNowAsync(Job, "7");
        await Eventually.TrueAsync(async () => (await jobs.GetAsync(Job, "7"))!.History.Count == 1, "the job runs");
        var occurrence = (await jobs.GetAsync(Job, "7"))!.History[0].Occurrence;

        await host.ActAsync(
            "jobs/cancel", new { name = Job, argument = "7", occurrence = occurrence.AddDays(-1) }, HttpStatusCode.Conflict);

        Assert.False((await host.Get<IRedisStore>().GetAsync<RecurringJobState>($"{Job}:7"))!.Open!.IsCancelled);
        await host.ActAsync("jobs/cancel", new { name = Job, argument = "7", occurrence });
        await Eventually.TrueAsync(
            async () => (await jobs.GetAsync(Job, "7"))!.History[0].Outcome == RecurringJobOutcome.Cancelled, "the run is cancelled");
    }

    [Fact]
    public async Task Operator_sees_the_error_of_an_event_and_can_retry_it_immediately()
    {
        await using var host = await StartAsync();
        await host.FailOnceAsync(new("order-1", "Hello"));
        await host.FailOnceAsync(new("order-2", "Hello"));
        var pending = Assert.Single(await host.EventsAsync("pending", "order-1"));
        Assert.Contains("Connection refused", pending.Text("error"), StringComparison.Ordinal);
        var request = new { stream = Mails, group = "mailers", id = pending.Text("id") };
        using var http = host.ClientOf("ann");

        // The consumer stores the error just before it begins to wait, so it can miss the first request.
        await Eventually.TrueAsync(async () =>
        {
            using var response = await http.PostAsJsonAsync("events/retry", request);
            return response.StatusCode == HttpStatusCode.NotFound;
        }, "the event is no longer pending");

        Assert.Equal("order-1", Assert.Single(host.Mailer.Sent).Mail.OrderId);
        Assert.Single(await host.ListAsync($"events?stream={Mails}&group=mailers&state=done&id=order-1"));
    }

    [Fact]
    public async Task Operator_can_run_or_cancel_a_timer_unless_it_has_been_replaced()
    {
        await using var host = await StartAsync();
        var replaced = await ScheduleAsync("order-1", "Old");
        var replacement = await ScheduleAsync("order-1", "New");
        var unwanted = await ScheduleAsync("order-2", "Unwanted");

        await host.ActAsync("timers/cancel", replaced, HttpStatusCode.NotFound);
        await host.ActAsync("timers/cancel", unwanted);
        await host.ActAsync("timers/run", replacement);

        await Eventually.TrueAsync(() => !host.Mailer.Sent.IsEmpty, "the timer fires");
        Assert.Empty(await host.EventsAsync("scheduled"));
        Assert.Equal("New", Assert.Single(host.Mailer.Sent).Mail.Subject);

        async Task<object> ScheduleAsync(string orderId, string subject)
        {
            await host.Store.WriteAsync(tx => tx.Schedule(new MailRequested(orderId, subject), TimeSpan.FromDays(1), orderId));
            var timer = Assert.Single(await host.EventsAsync("scheduled", orderId));
            return new { stream = Mails, id = timer.Text("id"), eventId = timer.Field("event_id") };
        }
    }

    [Fact]
    public async Task Search_finds_events_by_id_in_their_partition_but_not_by_a_redacted_value()
    {
        await using var host = await StartAsync();
        await host.KillAsync([.. Enumerable.Range(0, 20).Select(n => new MailRequested($"order-{n}", "Hello", "swordfish"))]);
        var partitions = new Partitions("orders", 4);

        var page = await host.QueryAsync($"events?stream={Mails}&state=dead&id=order-1&partitionKey=order-1");

        Assert.Equal("order-1", Assert.Single(page.GetProperty("items").EnumerateArray()).Field("orderId"));
        Assert.Equal(Enumerable.Range(0, 20).Count(n => partitions.NumberOf($"order-{n}") == partitions.NumberOf("order-1")),
            page.GetProperty("examined").GetInt32());
        Assert.Empty(await host.ListAsync($"events?stream={Mails}&state=dead&id=swordfish"));
    }

    [Fact]
    public async Task Page_shows_only_allowed_record_types_and_redacts_sensitive_fields()
    {
        await using var host = await StartAsync();
        var store = host.Get<IRedisStore>();
        await store.WriteAsync(tx => tx.Set("order-1", new Purchase("paid", new("Ada", "4111-1111"), "swordfish")));
        await store.WriteAsync(tx => tx.Set("order-1", new Card("Ada", "4111-1111")));

        var found = Assert.Single((await host.QueryAsync("records?id=order-1")).GetProperty("items").EnumerateArray());

        Assert.Equal("paid", found.GetProperty("record").Field("status"));
        Assert.DoesNotMatch("swordfish|4111", $"{found}");
        Assert.Empty((await host.QueryAsync("records?id=order-2")).GetProperty("items").EnumerateArray());
    }

    [Fact]
    public async Task Page_shows_the_recent_history_of_a_record_with_sensitive_fields_redacted()
    {
        await using var host = await StartAsync();
        await host.Get<IRedisStore>().TransactAsync(async tx =>
        {
            for (var amount = 1; amount <= 102; amount++)
            {
                await tx.AppendAsync<Wallet>("ada", new CardCharged(amount, new("Ada", "4111-1111")));
            }
        });

        var found = Assert.Single((await host.QueryAsync("records?id=ada")).GetProperty("items").EnumerateArray());

        var history = found.GetProperty("history").EnumerateArray().ToList();
        var expected = Enumerable.Range(3, 100).Select(version => $"{version}").ToList();
        Assert.Equal(expected, history.Select(past => past.Text("id")));
        Assert.Equal(expected, history.Select(past => past.Field("amount")));
        Assert.Equal("5253", found.GetProperty("record").Field("balance"));
        Assert.DoesNotContain("4111-1111", $"{found}", StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("dead")]
    [InlineData("done")]
    [InlineData("pending")]
    [InlineData("scheduled")]
    public async Task Event_list_omits_large_values_until_the_event_is_opened(string state)
    {
        await using var host = await StartAsync();
        var large = new MailRequested("order-1", "Large", "swordfish", new(new string('x', 300_000) + "needle", "4111-1111"));
        await (state switch
        {
            "pending" => host.FailOnceAsync(large),
            "scheduled" => host.Store.WriteAsync(tx => tx.Schedule(large, TimeSpan.FromDays(1))),
            _ => host.KillAsync(large),
        });

        var listed = Assert.Single(await host.EventsAsync(state));
        var opened = Assert.Single(await host.ListAsync(
            $"events?stream={Mails}&group=mailers&state={state}&single=true&cursor={Uri.EscapeDataString(listed.Text("cursor")!)}"));

        Assert.Equal("(300040 bytes)", listed.Field("card"));
        Assert.StartsWith("""{"holder":"xxx""", opened.Field("card"), StringComparison.Ordinal);
        Assert.DoesNotMatch("swordfish|4111-1111", $"{listed} {opened}");
        Assert.Single(await host.EventsAsync(state, "needle"));
    }

    [Fact]
    public async Task Event_list_hides_the_error_text_of_an_event_that_is_too_large_to_redact()
    {
        await using var host = await StartAsync();
        // The error quotes the subject, which is also the hidden number of the card.
        await host.KillAsync(new MailRequested("order-1", "4111-1111", Card: new(new string('x', 40_000), "4111-1111")));

        var letter = Assert.Single(await host.EventsAsync("dead"));

        Assert.DoesNotContain("4111", letter.Text("error") + letter.Text("stackTrace"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Error_for_a_request_rejected_behind_a_proxy_mentions_the_Host_header()
    {
        await using var host = await StartAsync();
        using var http = host.ClientOf("ann");
        http.DefaultRequestHeaders.Add("Origin", "http://ops.test:8080");
        http.DefaultRequestHeaders.Host = "orders:5000";

        using var response = await http.PostAsJsonAsync("groups/pause", new { stream = Mails, group = "mailers" });

        Assert.Equal(HttpStatusCode.Forbidden, response.StatusCode);
        var problem = await response.Content.ReadFromJsonAsync<JsonElement>();
        Assert.Contains("the Host header is 'orders:5000'", problem.Text("detail"), StringComparison.Ordinal);
    }

    private static async Task<List<JsonElement>> InstancesAsync(PageHost host, string service)
        => [.. (await host.QueryAsync("overview")).GetProperty("instances").EnumerateArray().Where(one => one.Text("service") == service)];

    private static async Task<IHost> StartWorkerAsync(PageHost page, bool isFair = false)
    {
        var builder = TestHost.CreateBuilder(page.ConnectionString, "Worker");
        builder.Services.AddRedisCoordinationCore().NamedAfterHost()
            .ConfigureEvent<Export>(export =>
            {
                export.Stream = Exports;
                export.Partitions = new("files", 2);
                export.PartitionKey = message => message.File;
                export.FairnessKey = isFair ? message => message.File : null;
            })
            .AddHandler<Export, Worker>("exporters")
            .AddRecurringJob<Worker>("cleanup", "0 0 29 2 *");
        var worker = await TestHost.BuildAndStartAsync(builder);
        await Eventually.TrueAsync(
            async () => (await InstancesAsync(page, "Worker")).Exists(one => one.GetProperty("isRunning").GetBoolean()), "it has reported");
        return worker;
    }

    [RedisName("export")]
    private sealed record Export(string File);

    private sealed class Worker : IEventHandler<Export>, IRecurringJob
    {
        public Task HandleAsync(Export message, EventContext context, CancellationToken cancellationToken)
            => throw new PermanentFailureException("The file is missing.");

        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
