using System.Globalization;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.Pages.Tests.Support;
using static AspireRedis.Pages.Tests.Support.PageHost;

namespace AspireRedis.Coordination.Tests.AspNetCore;

/// <summary>Tests the endpoints that list events, jobs and locks, and the permissions that they need.</summary>
[Trait("Speed", "Fast")]
public sealed partial class OperatorListTests
{
    [Fact]
    public async Task Events_of_a_held_tenant_are_waiting_and_only_a_delayed_retry_is_pending()
    {
        await using var host = await StartWithTenantsAsync();
        await host.FailOnceAsync(new("east", "Hello"));
        host.Mailer.Failure = _ => new RetryLaterException(TimeSpan.FromMinutes(30), RetryScope.FairnessKey);

        await host.QueueAsync("north", 120);

        var groups = host.Get<IConsumerGroups>();
        await Eventually.TrueAsync(async () => await groups.DescribeAsync(Mails, "mailers") is { Lag: 120, Pending: 1 }, "the tenant is held");
        var waiting = await host.EventsAsync("waiting");
        Assert.Equal(Enumerable.Range(0, 120).Select(n => $"north-{n}").Order(), waiting.Select(item => item.Field("subject")).Order());
        Assert.Equal("east", Assert.Single(await host.EventsAsync("pending")).Field("orderId"));
        Assert.Empty(await host.ListAsync($"events?stream={Mails}&group=mailers&state=waiting&key=east"));
    }

    [Fact]
    public async Task Deleting_a_backlog_keeps_the_later_events_of_each_ordering_key_in_order()
    {
        await using var host = await StartAsync(configure: services => services.AddRedisCoordinationCore()
            .ConfigureEvent<MailRequested>(mail =>
            {
                mail.FairnessKey = message => message.OrderId;
                mail.OrderingKey = message => message.OrderId;
            }));
        await host.Get<IConsumerGroups>().PauseKeyAsync(Mails, "mailers", "north");
        const string Backlog = $"keys?stream={Mails}&group=mailers&key=north";
        await PublishAsync(first: 0, count: 600);
        var counted = await host.QueryAsync(Backlog);
        await PublishAsync(first: 600, count: 600);

        var deleted = await host.ActAsync("keys/delete", new { stream = Mails, group = "mailers", key = "north", until = counted.GetProperty("until") });

        Assert.Equal(600, deleted.GetProperty("count").GetInt32());
        await host.Get<IConsumerGroups>().ResumeKeyAsync(Mails, "mailers", "north");
        await Eventually.TrueAsync(() => host.Mailer.Sent.Count >= 600, "the later emails are sent");
        Assert.Equal(Enumerable.Range(600, 600).Select(n => $"{n}"), host.Mailer.Sent.Select(sent => sent.Mail.Subject));

        async Task PublishAsync(int first, int count)
        {
            await host.Store.WriteAsync(tx => Enumerable.Range(first, count).ToList().ForEach(n => tx.Publish(new MailRequested("north", $"{n}"))));
            await Eventually.TrueAsync(
                async () => (await host.QueryAsync(Backlog)).GetProperty("count").GetInt32() == first + count, "the emails are sorted");
        }
    }

    [Fact]
    public async Task Search_pages_through_the_matching_jobs()
    {
        const string Job = "reports/leap-day";
        await using var host = await StartAsync();
        var arguments = Enumerable.Range(0, 250).Select(n => $"{n:000}-{(n % 2 == 0 ? "north" : "south")}").ToList();
        await Task.WhenAll(arguments.Select(argument => host.Get<IRecurringJobs>().SetAsync(Job, argument, "0 1 29 2 *")));

        var found = await host.ListAsync($"jobs?name={Job}&search=NORTH");

        Assert.Equal(arguments.Where((_, n) => n % 2 == 0), found.Select(job => job.Text("argument")));
        Assert.Empty(await host.ListAsync($"jobs?name={Job}&search=west"));
    }

    [Fact]
    public async Task Listing_locks_needs_few_scripts_for_10000_free_ones()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var host = await StartAsync(servers.ConnectionString);
        var fences = Enumerable.Range(0, 10_000).SelectMany(n => new[] { $"{LeaseKeys.Of($"free:{n}").Fence}", "1" });
        await servers.Server.ExecuteAsync(default, ["MSET", .. fences]);
        await using var held = await host.Get<ILeaseProvider>().AcquireAsync("held");
        var before = await CountScriptsAsync();

        var locks = await host.ListAsync("locks?");

        Assert.Contains(locks, item => item.GetProperty("status").Text("resource") == "held:{default}");

        // The service also runs scripts of its own meanwhile.
        Assert.InRange(await CountScriptsAsync() - before, 1, 500);

        async Task<int> CountScriptsAsync()
        {
            var statistics = (string)(await servers.Server.ExecuteAsync(default, "INFO", "commandstats"))!;
            return ScriptCalls().Matches(statistics).Sum(match => int.Parse(match.Groups[1].Value, CultureInfo.InvariantCulture));
        }
    }

    [GeneratedRegex(@"cmdstat_eval(?:sha)?:calls=(\d+)")]
    private static partial Regex ScriptCalls();
}
