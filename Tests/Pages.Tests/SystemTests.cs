using System.Net;
using System.Text.Json.Nodes;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using StackExchange.Redis;
using static AspireRedis.Pages.Tests.Support.PageHost;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests the endpoints for jobs, locks and servers.</summary>
public sealed class SystemTests
{
    private const string Job = "reports/leap-day";

    [Fact]
    public async Task Operator_runs_pauses_and_cancels_jobs()
    {
        await using var host = await StartAsync();
        var jobs = host.Get<IRecurringJobs>();
        await jobs.SetAsync(Job, "7", "0 1 29 2 *");

        await host.ActAsync("jobs/run", new { name = Job });
        await host.ActAsync("jobs/run", new { name = Job, argument = "7" });
        await UntilOutcomesAsync("GivenUp", "Running");
        await host.ActAsync("jobs/cancel", new { name = Job, argument = "7" });
        await UntilOutcomesAsync("GivenUp", "Cancelled");

        await host.ActAsync("jobs/pause", new { name = Job, argument = "7" });
        Assert.Equal([false, true], (await host.ListAsync($"jobs?name={Job}")).Select(job => job.GetProperty("isPaused").GetBoolean()));
        await host.ActAsync("jobs/resume", new { name = Job, argument = "7" });
        Assert.Equal(29, (await host.ListAsync($"jobs?name={Job}"))[1].GetProperty("nextRun").GetDateTimeOffset().Day);
        await host.ActAsync("jobs/pause", new { name = Job, argument = "8" }, HttpStatusCode.NotFound);

        Task UntilOutcomesAsync(params string[] outcomes) => Eventually.HoldsAsync(async () => Assert.Equal(outcomes,
            (await host.ListAsync($"jobs?name={Job}")).Select(job => job.GetProperty("history")[0].Text("outcome"))), "the jobs change");
    }

    [Theory]
    [InlineData(3, true, true)]
    [InlineData(3, false, false)]
    [InlineData(3600, true, false)]
    public async Task Service_that_keeps_crashing_in_its_first_seconds_is_a_finding(int uptime, bool hasCrashed, bool isFinding)
    {
        await using var host = await StartAsync();
        await using var connection = await ConnectionMultiplexer.ConnectAsync(host.ConnectionString);
        var database = connection.GetDatabase();
        const string Reports = "redis:{instances}:default";
        await Eventually.TrueAsync(() => database.KeyExistsAsync(Reports), "the host has reported");
        var report = JsonNode.Parse($"{(await database.HashValuesAsync(Reports))[0]}".Split(' ', 2)[1])!;
        foreach (var secondsAgo in (int[])[40, 45, 0])
        {
            report["Id"] = $"{Guid.NewGuid():N}Billing";
            report["Service"] = "Billing";
            report["IsRunning"] = hasCrashed || secondsAgo == 0;
            report["Uptime"] = $"{TimeSpan.FromSeconds(uptime)}";
            var at = DateTimeOffset.UtcNow.AddSeconds(-secondsAgo).ToUnixTimeMilliseconds();
            await database.HashSetAsync(Reports, $"{report["Id"]}", $"{at} {report.ToJsonString()}");
        }

        var findings = await host.ListFindingsAsync();

        Assert.Equal(isFinding, findings.Contains("Warning crashes:Billing (2) #"));
    }

    [Fact]
    public async Task Held_locks_are_listed_with_their_queue_and_free_ones_are_not()
    {
        await using var host = await StartAsync();
        var leases = host.Get<ILeaseProvider>();
        await (await leases.AcquireAsync("test:free")).DisposeAsync();
        await using var tagged = await leases.AcquireAsync("{test:a}");
        await using var plain = await leases.AcquireAsync("test:b", new() { UseNameAsKey = true });
        var held = await leases.AcquireAsync("test:c");
        var waiting = leases.AcquireAsync("test:c");

        await Eventually.HoldsAsync(async () => Assert.Equal(
            [("test:b", plain.FencingToken, 0), ("test:c:{default}", held.FencingToken, 1), ("{test:a}", tagged.FencingToken, 0)],
            (await host.ListAsync("locks?")).Select(item => (Name: item.GetProperty("status").Text("resource")!,
                item.GetProperty("status").GetProperty("fencingToken").GetInt64(), item.GetProperty("queue").GetArrayLength()))
                .Where(item => item.Name.Contains("test:", StringComparison.Ordinal)).OrderBy(item => item.Name, StringComparer.Ordinal)),
            "the locks are listed");

        await held.DisposeAsync();
        await (await waiting).DisposeAsync();
    }

    [Fact]
    public async Task Missing_permission_for_one_stream_or_lock_does_not_hide_the_others()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var admin = await StartAsync(servers.ConnectionString);
        await using var mine = await admin.Get<ILeaseProvider>().AcquireAsync("mine:1");
        await using var foreign = await admin.Get<ILeaseProvider>().AcquireAsync("foreign:1");
        await AllowAsync(Mails, Orders, "events:card-charged");
        await using var host = await StartAsync($"{servers.ConnectionString},user=page,password=secret");
        await AllowAsync(Mails);

        var overview = await host.QueryAsync("overview");

        var streams = overview.GetProperty("streams").EnumerateArray().ToDictionary(stream => stream.Text("name")!);
        Assert.Contains("NOPERM", streams[Orders].Text("error"), StringComparison.Ordinal);
        Assert.Equal("mailers", streams[Mails].GetProperty("groups")[0].Text("group"));
        Assert.Equal("mine:1:{default}", Assert.Single(await host.ListAsync("locks?")).GetProperty("status").Text("resource"));

        async Task AllowAsync(params string[] names)
        {
            await using var connection = await ConnectionMultiplexer.ConnectAsync($"{servers.ConnectionString},allowAdmin=true");
            await connection.GetDatabase().ExecuteAsync("ACL", ["SETUSER", "page", "clearselectors", "on", ">secret",
                .. $"{new RedisAccessRules("page").Publishes(names).InspectsLocks("mine:").ListsKeys()}".Split(' ')]);
        }
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Servers_and_the_last_failover_are_listed()
    {
        await using var servers = await OwnServers.StartAsync(new RedisTopologyOptions());
        await using var host = await StartAsync(servers.ConnectionString);
        var before = (await host.QueryAsync("servers")).GetProperty("shards")[0].GetProperty("status");
        Assert.Equal(2, before.GetProperty("replicas").GetArrayLength());

        servers.Server.Kill();

        await Eventually.HoldsAsync(async () =>
        {
            var after = await host.QueryAsync("servers");
            var failover = after.GetProperty("failovers").EnumerateArray().Last();
            Assert.Equal(before.Text("primary"), failover.Text("from"));
            Assert.Equal(after.GetProperty("shards")[0].GetProperty("status").Text("primary"), failover.Text("to"));
        }, "the failover is listed");
    }
}
