using System.Text.Json;
using AspireRedis.Harness;
using AspireRedis.Pages.Tests.Support;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Reporting;

public sealed class RedisTwoServicesTests(RedisFixture redis) : TwoServicesCases, IClassFixture<RedisFixture>
{
    private readonly JumpingClock _clock = new();
    private string _connectionString = redis.ConnectionString;

    public override async Task InitializeAsync()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Shard.Server.FlushAllDatabasesAsync();
    }

    [Fact]
    public async Task Page_names_both_services_of_a_shared_group_and_lists_a_stranded_stream()
    {
        await StrandAsync(Handle<InvoiceDue>);
        await DeployAsync("Billing", app => AddHandlerFrom("Billing", UseReturns(app), "returns"));
        await DeployAsync("Api", app => AddHandlerFrom("Api", UseReturns(app), "returns"));
        await PassAsync(TimeSpan.FromMinutes(11));
        await ReportAsync();
        await using var page = await PageHost.StartAsync(_connectionString);

        var overview = await page.QueryAsync("overview", "ann");

        var findings = overview.GetProperty("findings").EnumerateArray().Select(finding => finding.Text("text")!).ToList();
        Assert.Contains(findings, text => text.Contains("Api (handlers in Api) and Billing (handlers in Billing)", StringComparison.Ordinal));
        Assert.Contains(findings, text => text.Contains("To abandon it, delete the group", StringComparison.Ordinal));
        Assert.Single(await page.ListAsync($"events?state=waiting&stream={OldStream}&group=billing"));

        static RedisCoordinationBuilder UseReturns(RedisCoordinationBuilder app)
            => app.ConfigureEvent<InvoiceDue>(events => events.Stream = "returns");
    }

    [Fact]
    public async Task New_service_warns_of_a_shared_group_when_it_starts()
    {
        await DeployAsync("Api", app => AddHandlerFrom("Api", app, "returns"));
        await ReportAsync();

        var billing = await DeployAsync("Billing", app => AddHandlerFrom("Billing", app, "returns"));

        await Eventually.TrueAsync(() => WarningsOf(billing).Count == 1, "the service warns");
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
        _clock.Advance(OverAMinute);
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
        _connectionString = $"{servers.ConnectionString},{await servers.Redis.AddUserAsync(withStream)}";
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

    protected override void UseDeployment(HostApplicationBuilder builder)
    {
        builder.Configuration["ConnectionStrings:redis"] = $"asyncTimeout=15000,{_connectionString}";
        builder.Services.AddSingleton<TimeProvider>(_clock);
    }

    protected override async Task PassAsync(TimeSpan time)
    {
        await ReportAsync();
        await CheckAsync();
        _clock.Advance(time);
        await CheckAsync();
    }

    protected override async Task StopAsync(IHost host)
    {
        await base.StopAsync(host);
        var id = host.Services.GetRequiredService<InstanceReporter>().Describe().Id;
        var instances = host.Services.GetRequiredService<RedisBackend>().Instances;
        await Eventually.HoldsAsync(
            async () => Assert.DoesNotContain(await instances.ReadAllAsync(default), report => report.Id == id && report.IsRunning),
            "the instance counts as stopped");
    }

    private Task ReportAsync() => Task.WhenAll(Running.Select(host => host.Services.SkipWaitForReportsAsync()));

    private Task CheckAsync() => Task.WhenAll(Running.Select(host => host.Services.Deployment().GroupWatcher.CheckAsync(default)));

    /// <summary>A clock whose measurements of elapsed time can jump ahead. Its timers keep real time.</summary>
    private sealed class JumpingClock : TimeProvider
    {
        private long _offset;

        public void Advance(TimeSpan time) => Interlocked.Add(ref _offset, (long)(time.TotalSeconds * TimestampFrequency));

        public override long GetTimestamp() => base.GetTimestamp() + Interlocked.Read(ref _offset);
    }
}
