using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using static AspireRedis.Pages.Tests.Support.PageHost;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests the page with a Redis user that may only look at a stream.</summary>
public sealed class ObserverTests
{
    [Fact]
    public async Task Observer_sees_each_list_of_a_stream_and_each_action_names_the_missing_rule()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var owner = await StartWithTenantsAsync(servers.ConnectionString);
        await owner.KillAsync(new MailRequested("west", "Dead"));
        await owner.FailOnceAsync(new("east", "Pending"));
        await owner.ActAsync("keys/pause", new { stream = Mails, group = "mailers", key = "north" });
        await owner.QueueAsync("north", 2);
        await owner.Store.WriteAsync(tx => tx.Schedule(new MailRequested("south", "Timer"), TimeSpan.FromDays(7)));
        await owner.Get<InstanceReporter>().ReportAsync(default);
        var rules = new RedisAccessRules("page").OperatorPage().Observes(Mails);
        await servers.Server.ExecuteAsync(default, ["ACL", "SETUSER", "page", "on", ">secret", .. $"{rules}".Split(' ')]);
        await using var page = await StartWithoutWorkAsync($"{servers.ConnectionString},user=page,password=secret");

        var streams = (await page.QueryAsync("overview")).GetProperty("streams").EnumerateArray();
        Assert.Null(streams.Single(stream => stream.Text("name") == Mails).Text("error"));
        foreach (var state in (string[])["dead", "pending", "waiting", "scheduled", "done"])
        {
            var events = await page.EventsAsync(state);
            Assert.NotEmpty(events);
            Assert.Equal((await owner.EventsAsync(state)).Select(one => one.Text("id")), events.Select(one => one.Text("id")));
        }

        var dead = (await page.EventsAsync("dead"))[0].Text("id");
        var pending = (await page.EventsAsync("pending"))[0].Text("id");
        var timer = (await page.EventsAsync("scheduled"))[0];
        await AssertRefusedAsync("groups/pause", new { stream = Mails, group = "mailers" });
        await AssertRefusedAsync("keys/resume", new { stream = Mails, group = "mailers", key = "north" });
        await AssertRefusedAsync("keys/delete", new { stream = Mails, group = "mailers", key = "north" });
        await AssertRefusedAsync("events/retry", new { stream = Mails, group = "mailers", id = pending });
        await AssertRefusedAsync("timers/cancel", new { stream = Mails, id = timer.Text("id"), eventId = timer.Field("event_id") });
        await AssertRefusedAsync("dead-letters/requeue", new { stream = Mails, id = dead });
        await AssertRefusedAsync("dead-letters/delete", new { stream = Mails, id = dead });
        await AssertRefusedAsync("dead-letters/delete-all", new { stream = Mails });
        Assert.Single(await page.EventsAsync("dead"));
        Assert.Equal(2, (await page.QueryAsync($"keys?stream={Mails}&group=mailers&key=north")).GetProperty("count").GetInt32());

        async Task AssertRefusedAsync(string action, object body)
        {
            var problem = await page.ActAsync(action, body, HttpStatusCode.Forbidden);
            Assert.EndsWith($"Add the access rule Publishes(\"{Mails}\").", problem.Text("detail"), StringComparison.Ordinal);
        }
    }
}
