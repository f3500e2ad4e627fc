using System.Text.RegularExpressions;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Playwright;
using static AspireRedis.Pages.Tests.Support.PageHost;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Opens and searches the page with a million events and 100,000 dead letters in a cluster.</summary>
[Collection(WholeMachineCollection.Name)]
[Trait("Speed", "Long")]
public sealed class ScaleTests(ClusterFixture redis, Chromium chromium, ITestOutputHelper output)
    : IClassFixture<ClusterFixture>, IClassFixture<Chromium>
{
    // Redis runs no other command meanwhile. It reads this many entries in a few milliseconds.
    private const int MaxEntriesPerCall = 2_500;

    // Adds 2,500 events, 250 dead letters, 250 timers and 250 other keys.
    private static readonly RedisScript s_fill = RedisScript.FromText("fill", """
        local trace, body = string.rep('   at Notifications.MailHandler.HandleAsync()\n', 30), string.rep('Thank you. ', 10)
        for i = 1, 2500 do
          local id = ARGV[1] .. '-' .. i
          local fields = { 'event_id', id, 'event_type', 'mail-requested', 'schema_version', '1',
            'orderId', 'order-' .. id, 'subject', body }
          redis.call('XADD', KEYS[1], '*', unpack(fields))
          if i % 10 == 0 then
            redis.call('XADD', KEYS[1] .. ':dead', '*', 'dead_group', 'archive', 'dead_entry_id', '1-1', 'dead_reason', 'timeout',
              'dead_deliveries', 30, 'dead_at_ms', '1700000000000', 'dead_trace_id', '', 'dead_stack_trace', trace, unpack(fields))
            redis.call('ZADD', KEYS[1] .. ':schedule', '4000000000000', id)
            redis.call('HSET', KEYS[1] .. ':scheduled', id, cmsgpack.pack(fields))
            redis.call('SET', KEYS[1] .. ':other:' .. id, 1)
          end
        end
        """);

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Operator_page_reads_few_entries_in_each_call_and_its_search_can_be_cancelled()
    {
        await using var host = await StartAsync(redis.ConnectionString);
        await FillAsync(host);

        await MeasureAsync("Opening each view", async () =>
        {
            await using var tab = await OpenPage.SignInAsync(chromium, host);
            await Microsoft.Playwright.Assertions.Expect(tab.Finding("dead-letters:")).ToContainTextAsync("100,000");
            await tab.Link("Events").ClickAsync();
            foreach (var state in (string[])["Dead", "Pending", "Scheduled", "Waiting", "Acknowledged"])
            {
                await tab.Link(state).ClickAsync();
                await Expect(tab.Link(state)).ToHaveAttributeAsync("aria-current", "true");
                await tab.ShowsAsync("There are more to read.");
            }
            // This group has read nothing, which is the worst case for reading backwards.
            await tab.Page.GotoAsync($"{host.Url}operations/#events?state=done&group=mailers");
            await tab.ShowsAsync("There are no such events.");
            foreach (var (view, text) in new[] { ("Jobs", "leap-day"), ("Servers", "Shard 3"), ("Locks", "Refresh") })
            {
                await tab.Link(view).ClickAsync();
                await tab.ShowsAsync(text);
            }
        });
        await MeasureAsync("Searching everything", async () =>
        {
            await using var tab = await OpenPage.SignInAsync(chromium, host);
            await tab.Page.GotoAsync($"{host.Url}operations/#events?group=archive&search=orderId%3Dorder-399-2499");
            await Expect(tab.Page.GetByRole(AriaRole.Progressbar)).ToHaveAttributeAsync("value", new Regex("^[1-9]"));
            await tab.Button("Cancel").ClickAsync();
            await tab.ShowsAsync("There are more to read.");
            await tab.Button("Continue search").ClickAsync();
            await Expect(tab.Page.Locator("body")).ToContainTextAsync("The search is complete.", new() { Timeout = 300_000 });
            await Expect(tab.Page.Locator("tbody tr")).ToContainTextAsync(["order-399-2499"]);
            output.WriteLine(await tab.Page.Locator(".status span").InnerTextAsync());
        });
    }

    /// <summary>Leaves the group <c>archive</c> with 10,000 done events and 10,000 pending ones. The others wait.</summary>
    private static async Task FillAsync(PageHost host)
    {
        var (deployment, groups) = (host.Get<RedisDeployment>(), host.Get<IConsumerGroups>());
        await groups.PauseAsync(Mails, "mailers");
        await groups.CreateAsync(Mails, "archive", StartPosition.Beginning);
        for (var batch = 0; batch < 400; batch++)
        {
            var key = $"{Mails}:{{orders:{batch % 4}}}";
            await deployment.EvaluateAsync(s_fill, [key], [batch]);
            if (batch < 8)
            {
                await deployment.PrimaryOf(key).Database.StreamReadGroupAsync(key, "archive", "crashed", ">", 2500, noAck: batch < 4);
            }
        }
        Assert.True(await groups.DescribeAsync(Mails, "archive") is { Lag: 980_000, Pending: 10_000, DeadLetters: 100_000 });
    }

    private async Task MeasureAsync(string what, Func<Task> workAsync)
    {
        var monitors = await Task.WhenAll(redis.Cluster.Topology.Primaries.Select(node => ReadMonitor.StartAsync(node.Port)));
        await workAsync();

        var largest = (await Task.WhenAll(monitors.Select(monitor => monitor.StopAsync()))).MaxBy(call => call.Entries);
        output.WriteLine($"{what}: {largest}");
        Assert.True(largest.Entries is > 10 and <= MaxEntriesPerCall, $"{what}: {largest}");
    }
}
