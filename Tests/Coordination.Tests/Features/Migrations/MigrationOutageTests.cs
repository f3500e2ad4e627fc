using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Migrations;

/// <summary>Checks that new code does not refuse a running old instance whose report is stale or lost.</summary>
/// <remarks>The hosts never start, so only the test stores their reports.</remarks>
public sealed class MigrationOutageTests : IAsyncLifetime
{
    private static readonly OrderedIndex<Account> s_all = new("all");
    private static readonly string s_reports = new UserKeys("default").Reports;

    private readonly List<IHost> _hosts = [];
    private OwnServers _servers = null!;
    private IHost _old = null!;
    private IHost _current = null!;

    public async ValueTask InitializeAsync()
    {
        _servers = await OwnServers.StartAsync();
        _old = await DeployAsync(hasIndex: false);
        _current = await DeployAsync(hasIndex: true);
        await WriteAsync(_current);
        await KeepReportingAsync(20, _old, _current);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var host in _hosts)
        {
            await ((IAsyncDisposable)host).DisposeAsync();
        }

        await _servers.DisposeAsync();
    }

    [Theory]
    [InlineData(16)]
    [InlineData(60)]
    public async Task Running_instance_waits_for_the_reports_of_others_after_an_outage(int seconds)
    {
        await AgeReportsAsync(seconds);
        await ReportAsync(_current);
        await KeepReportingAsync(5, _current);

        await AssertOldCodeCanWriteAsync(_current);
    }

    [Theory]
    [InlineData("default")]
    [InlineData("other")]
    public async Task Instance_that_starts_after_an_outage_waits_for_the_reports_of_others(string user)
    {
        await _servers.Server.ExecuteAsync(default, ["ACL", "SETUSER", "other", "on", ">secret", "~*", "&*", "+@all"]);
        await KeepReportingAsync(5, _current);
        await AgeReportsAsync(16);

        var started = await DeployAsync(hasIndex: true, user == "other" ? ",user=other,password=secret" : "");

        await AssertOldCodeCanWriteAsync(started);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Instance_whose_own_report_was_lost_waits_for_the_reports_of_others(bool hasReportedAgain)
    {
        var survivor = await DeployAsync(hasIndex: true);
        await KeepReportingAsync(20, _old, _current, survivor);

        await DeleteReportAsync(_old);
        await DeleteReportAsync(_current);
        if (hasReportedAgain)
        {
            await ReportAsync(_current);
        }

        await AssertOldCodeCanWriteAsync(_current);
    }

    [Fact]
    public async Task Instance_does_not_trust_the_reports_of_a_restored_snapshot()
    {
        await DeleteReportAsync(_old);
        await AgeReportsAsync(15);

        await AssertOldCodeCanWriteAsync(_current);
    }

    [Fact]
    public async Task Old_code_is_refused_if_it_does_not_report_within_20_seconds_after_an_outage()
    {
        await AgeReportsAsync(60);
        await ReportAsync(_current);
        await KeepReportingAsync(20, _current);

        await _current.CheckRecordsAsync();

        await Assert.ThrowsAsync<InvalidDataException>(() => WriteAsync(_old));
    }

    [Fact]
    public async Task Instance_with_interrupted_reports_does_not_make_others_wait()
    {
        var interrupted = await DeployAsync(hasIndex: true);
        await KeepReportingAsync(25, _current);
        await ReportAsync(interrupted);

        await _current.CheckRecordsAsync();

        await Assert.ThrowsAsync<InvalidDataException>(() => WriteAsync(_old));
    }

    private static InstanceReporter ReporterOf(IHost host) => host.Services.GetRequiredService<InstanceReporter>();

    private static Task ReportAsync(IHost host) => ReporterOf(host).ReportAsync(default);

    private static Task WriteAsync(IHost host) => host.Store().WriteAsync(tx => tx.Set("ann", new Account(1)));

    private async Task AssertOldCodeCanWriteAsync(IHost checkingHost)
    {
        await checkingHost.CheckRecordsAsync();
        await WriteAsync(_old);

        var health = await checkingHost.CheckRecordsAsync();
        Assert.Contains(":Waiting:reports", health.Data.Findings(), StringComparison.Ordinal);
    }

    private async Task<IHost> DeployAsync(bool hasIndex, string credentials = "")
    {
        var builder = TestHost.CreateBuilder(_servers.ConnectionString + credentials);
        var app = builder.AddRedisCoordination().NamedAfterHost();
        if (hasIndex)
        {
            app.Record<Account>(record => record.Index(s_all));
        }

        builder.Services.AddSingleton<HealthProbe>(_ => Task.FromResult<IReadOnlyList<FailedCheck>>([]));
        var host = builder.Build();
        _hosts.Add(host);
        await ReportAsync(host);
        if (hasIndex)
        {
            // Without a query, the index would tolerate old code whatever the reports say.
            await host.Store().Query(s_all).CountAsync();
        }

        return host;
    }

    private async Task KeepReportingAsync(int seconds, params IHost[] hosts)
    {
        for (var second = 0; second < seconds; second++)
        {
            await AgeReportsAsync(1);
            await Task.WhenAll(hosts.Select(ReportAsync));
        }
    }

    private async Task DeleteReportAsync(IHost host)
        => await _servers.Server.ExecuteAsync(default, ["HDEL", s_reports, ReporterOf(host).Describe().Id]);

    /// <summary>Moves the times of the default user's reports back, as if the given time had passed.</summary>
    private async Task AgeReportsAsync(int seconds)
    {
        const string Script = """
            local function earlier(time) return string.format('%.0f', time - ARGV[1] * 1000) end
            local reports = redis.call('HGETALL', KEYS[1])
            for i = 1, #reports, 2 do redis.call('HSET', KEYS[1], reports[i], (reports[i + 1]:gsub('%d+', earlier, 2))) end
            """;
        await _servers.Server.ExecuteAsync(default, ["EVAL", Script, "1", s_reports, $"{seconds}"]);
    }
}
