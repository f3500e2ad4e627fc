using System.Diagnostics;
using System.Text.RegularExpressions;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Playwright;
using StackExchange.Redis;
using Xunit.Abstractions;
using static AspireRedis.Pages.Tests.Support.PageHost;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

/// <summary>Opens and searches the page with a million events and 100,000 dead letters in a cluster.</summary>
[Collection(WholeMachineCollection.Name)]
[Trait("Speed", "Long")]
public sealed class ScaleTests(ClusterFixture redis, Chromium chromium, ITestOutputHelper output)
    : IClassFixture<ClusterFixture>, IClassFixture<Chromium>
{
    private static readonly TimeSpan s_limit = TimeSpan.FromMilliseconds(10);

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
    public async Task Operator_page_sends_no_slow_Redis_command_and_its_search_can_be_cancelled()
    {
        await using var host = await StartAsync(redis.ConnectionString);
        await FillAsync(host);
        await using var admin = await ConnectionMultiplexer.ConnectAsync(AdminOptions());
        var servers = admin.GetServers().Where(server => !server.IsReplica).ToList();
        await Task.WhenAll(servers.SelectMany(server => new[]
        {
            server.ConfigSetAsync("slowlog-log-slower-than", 100), server.ConfigSetAsync("slowlog-max-len", 100_000),
        }));

        await MeasureAsync("Opening each view", servers, async () =>
        {
            await using var tab = await OpenPage.SignInAsync(chromium, host);
            await tab.ShowsAsync("100,000 dead letters");
            await tab.Link("Events").ClickAsync();
            foreach (var state in (string[])["Dead", "Pending", "Scheduled", "Waiting", "Done"])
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
        await MeasureAsync("Searching everything", servers, async () =>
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
                await deployment.DatabaseOf(key).StreamReadGroupAsync(key, "archive", "crashed", ">", 2500, noAck: batch < 4);
            }
        }
        Assert.True(await groups.DescribeAsync(Mails, "archive") is { Lag: 980_000, Pending: 10_000, DeadLetters: 100_000 });
    }

    private ConfigurationOptions AdminOptions()
    {
        var options = ConfigurationOptions.Parse(redis.ConnectionString, ignoreUnknown: true);
        options.AllowAdmin = true;
        return options;
    }

    /// <summary>
    /// The slow log includes the time for which a busy machine suspends Redis, and among thousands of commands, some are suspended in
    /// both runs. A command therefore counts as slow only if it is also slow when it is repeated without the browser.
    /// </summary>
    private async Task MeasureAsync(string what, List<IServer> servers, Func<Task> workAsync)
    {
        var first = await FindSlowCommandsAsync(servers, workAsync);
        var second = await FindSlowCommandsAsync(servers, workAsync);
        var suspects = first.IntersectBy(second.Select(command => command.Text), command => command.Text).ToList();
        output.WriteLine($"{what}: {first.Count} and {second.Count} commands were slow, {suspects.Count} of them in both runs.");
        foreach (var suspect in suspects)
        {
            var fastest = await RepeatAsync(suspect);
            var result = $"{what}: {suspect.Text} takes {fastest.TotalMilliseconds:0.0} ms.";
            output.WriteLine(result);
            Assert.True(fastest <= s_limit, result);
        }
    }

    private static async Task<List<LoggedCommand>> FindSlowCommandsAsync(List<IServer> servers, Func<Task> workAsync)
    {
        await Task.WhenAll(servers.Select(server => server.SlowlogResetAsync()));
        await workAsync();

        List<LoggedCommand> log = [];
        foreach (var server in servers)
        {
            var entries = await server.SlowlogGetAsync(100_000);
            log.AddRange(entries.Select(entry => new LoggedCommand(server, entry)));
        }

        log.RemoveAll(command => command.Text.StartsWith("SLOWLOG", StringComparison.OrdinalIgnoreCase));
        Assert.NotEmpty(log);
        return [.. log.GroupBy(command => command.Text)
            .Where(same => same.All(command => command.Entry.Duration > s_limit))
            .Select(same => same.First())];
    }

    /// <summary>Sends a command 20 times, and returns the shortest round trip.</summary>
    private static async Task<TimeSpan> RepeatAsync(LoggedCommand command)
    {
        var name = command.Entry.Arguments[0].ToString();
        object[] arguments = [.. command.Entry.Arguments.Skip(1)];
        List<TimeSpan> times = [];
        for (var i = 0; i < 20; i++)
        {
            var started = Stopwatch.GetTimestamp();
            await command.Server.ExecuteAsync(database: 0, name, arguments);
            times.Add(Stopwatch.GetElapsedTime(started));
        }

        return times.Min();
    }

    private sealed record LoggedCommand(IServer Server, CommandTrace Entry)
    {
        public string Text { get; } = string.Join(' ', Entry.Arguments);
    }
}
