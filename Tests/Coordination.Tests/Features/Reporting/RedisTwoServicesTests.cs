using System.Text.Json;
using AspireRedis.Harness;
using AspireRedis.Pages.Tests.Support;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Reporting;

public sealed class RedisTwoServicesTests(RedisFixture redis) : ServerTwoServicesCases(redis), IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Page_names_both_services_of_a_shared_group_and_lists_a_stranded_stream()
    {
        await StrandAsync(Handle<InvoiceDue>);
        await DeployAsync("Billing", app => AddHandlerFrom("Billing", UseReturns(app), "returns"));
        await DeployAsync("Api", app => AddHandlerFrom("Api", Unchecked(UseReturns(app)), "returns"));
        await PassAsync(OverAMinute);
        await ReportAsync();
        await using var page = await PageHost.StartAsync(ConnectionString);

        var overview = await page.QueryAsync("overview", "ann");

        var findings = overview.GetProperty("findings").EnumerateArray().Select(finding => finding.Line()).ToList();
        Assert.Contains("Warning shared-group:returns:returns:Api:Billing () #", findings);
        Assert.Contains($"Failure group:{OldStream}:billing (1) #stranded-work", findings);
        Assert.Single(await page.ListAsync($"events?state=waiting&stream={OldStream}&group=billing"));

        static RedisCoordinationBuilder UseReturns(RedisCoordinationBuilder app)
            => app.ConfigureEvent<InvoiceDue>(events => events.Stream = "returns");
    }

    [Fact]
    public async Task Dead_letter_of_a_stream_that_nobody_handles_stays_on_the_page_until_it_is_deleted()
    {
        var next = await StrandDeadLetterAsync();
        await using var page = await PageHost.StartAsync(ConnectionString);
        var finding = $"Failure dead-letters:{OldStream} (1) #dead-letters";

        await AssertDegradedAsync(next, finding);
        Assert.Contains(next.Services.GetRequiredService<InstanceReporter>().Describe().Streams, stream => stream.Name == OldStream);
        Assert.Contains(finding, await page.ListFindingsAsync());
        var letter = Assert.Single(await page.ListAsync($"events?state=dead&stream={OldStream}"));
        await page.ActAsync("dead-letters/delete", new { stream = OldStream, id = letter.Text("id") });

        await PassAsync(TimeSpan.Zero);
        await AssertHealthyAsync(next);
    }

    [Fact]
    public async Task Dead_letter_of_a_stream_that_nobody_handles_can_be_requeued()
    {
        await StrandDeadLetterAsync();
        await using var page = await PageHost.StartAsync(ConnectionString);
        var letter = Assert.Single(await page.ListAsync($"events?state=dead&stream={OldStream}"));

        await page.ActAsync("dead-letters/requeue", new { stream = OldStream, id = letter.Text("id") });

        Assert.Empty(await page.ListAsync($"events?state=dead&stream={OldStream}"));
        Assert.Single(await page.ListAsync($"events?state=waiting&stream={OldStream}&group=billing"));
    }

    [Fact]
    public async Task Old_report_of_a_crashed_instance_is_no_clash()
    {
        var crashed = await DeployAsync("Api", app => AddHandlerFrom("Old", app, "returns"));
        var report = crashed.Services.GetRequiredService<InstanceReporter>().Describe();
        await StopAsync(crashed);
        var deployment = crashed.Services.GetRequiredService<RedisDeployment>();
        var json = JsonSerializer.Serialize(report, ReportJson.Default.InstanceReport);
        await deployment.Database.HashSetAsync(deployment.UserKeys.Reports, report.Id, $"1000,1000 {json}");

        var active = await crashed.Services.Deployment().Backend.GroupDirectory.ListActiveAsync(default);

        Assert.Empty(active.Groups);
    }

    [Fact]
    public async Task Group_is_not_stranded_while_the_reports_may_be_incomplete()
    {
        await StrandAsync(Handle<InvoiceDue>);
        var next = await DeployAsync("Billing");
        await CheckAsync();
        Clock.Advance(OverAMinute);
        var deployment = next.Services.GetRequiredService<RedisDeployment>();

        await deployment.Database.KeyDeleteAsync(deployment.UserKeys.Reports);
        await CheckAsync();

        Assert.Empty(WarningsOf(next));
    }

    [Fact]
    public async Task User_that_may_no_longer_read_the_stream_logs_that_once()
    {
        await using var servers = await OwnServers.StartAsync();
        var withStream = new RedisAccessRules("billing").Handles("billing", OldStream);
        ConnectionString = $"{servers.ConnectionString},{await servers.Redis.AddUserAsync(withStream)}";
        await StrandAsync(Handle<InvoiceDue>);
        await servers.Server.ExecuteAsync(default, "ACL", "SETUSER", "billing", "clearselectors");
        await servers.Redis.AddUserAsync(new RedisAccessRules("billing"));
        var next = await DeployAsync("Billing");

        await PassAsync(OverAMinute);
        await PassAsync(OverAMinute);

        Assert.Contains("may no longer read that stream", Assert.Single(WarningsOf(next)), StringComparison.Ordinal);
        await AssertHealthyAsync(next);

        await servers.Redis.AddUserAsync(withStream);
        await PassAsync(TimeSpan.Zero);
        await AssertDegradedAsync(next, OldStream);
        await StopAsync(next);
    }

    private async Task<IHost> StrandDeadLetterAsync()
    {
        await StrandAsync(Handle<InvoiceDue>);
        var next = await DeployAsync("Billing");
        var database = next.Services.GetRequiredService<RedisDeployment>().Database;
        var key = $"{OldStream}:{{default}}";
        await database.StreamConsumerGroupSetPositionAsync(key, "billing", "$");
        await database.StreamAddAsync($"{key}:dead",
        [
            new("dead_group", "billing"), new("dead_entry_id", "1-0"), new("dead_reason", "The invoice is unknown."),
            new("dead_deliveries", 1), new("dead_at", 1), new("dead_trace", ""), new("dead_stack", ""), new("id", "7"),
        ]);
        await PassAsync(OverAMinute);
        await ReportAsync();
        return next;
    }
}
