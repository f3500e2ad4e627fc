using System.Net;
using System.Text.Json.Nodes;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;
using static AspireRedis.Pages.Tests.Support.PageHost;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests the page with data that a caller or another service controls.</summary>
public sealed class UntrustedDataTests
{
    private const string Secret = "swordfish";

    private const string Report = """
        {"Id":"x","Service":"forger","Process":"x","IsRunning":true,"Uptime":"00:01:00",
         "Streams":[{"Name":"s","Partitions":{"Name":"p","Count":2}}],
         "Extensions":[{"Name":"trip","Partitions":null,"Steps":["a"]}],
         "Groups":[{"Stream":"s","Group":"g"}],
         "Jobs":[{"Name":"j","OverdueAfter":"00:01:00","FreesMemory":false}],
         "RecordChanges":{"r":["c"]},
         "Migrations":[{"RecordName":"r","State":"Running","Description":"d","BlockingRecords":[{"Id":"1","Reason":"r"}]}],
         "FailedChecks":[{"Name":"c","Description":"d","Findings":[
           {"Severity":"Warning","Title":"t","Key":"k","Text":"t","View":"v","Parameters":{"state":"pending"}}]}],
         "Locks":[{"Waiters":1,"Peak":1,"Lock":"l","LongestQueue":1,"Queues":{"q":1}}]}
        """;

    [Fact]
    public async Task List_of_locks_shows_neither_a_record_nor_the_value_of_another_client()
    {
        await using var host = await StartAsync();
        await using var connection = await ConnectionMultiplexer.ConnectAsync(host.ConnectionString);
        await host.Store.WriteAsync(tx => tx.Set("erin", new Card("Erin", Secret)));
        await host.Store.WriteAsync(tx => tx.Set("erin:fence", new Card("Eve", "1")));
        await (await host.Get<ILeaseProvider>().AcquireAsync("{shared}")).DisposeAsync();
        await Eventually.TrueAsync(() => connection.GetDatabase().StringSetAsync("{shared}", Secret, null, When.NotExists), "it is free");

        var locks = $"{await host.QueryAsync("locks")}";

        Assert.DoesNotMatch($"erin|{Secret}", locks);
        Assert.Contains("""{"resource":"{shared}","holder":"external",""", locks, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Viewer_sees_the_type_of_each_exception_but_not_its_message()
    {
        await using var host = await StartAsync();
        var builder = TestHost.CreateBuilder(host.ConnectionString, "travel");
        builder.AddRedisCoordination().NamedAfterHost()
            .AddSaga<Trip>(trip => trip.Step<Failing>("hotel", step => step.MaxAttempts = 1))
            .AddRecurringJob<Failing>("audit", "0 0 29 2 *");
        builder.Services.AddHealthChecks().AddCheck("crm", () => throw new IOException(Secret));
        using var travel = await TestHost.BuildAndStartAsync(builder);
        await travel.Services.GetRequiredService<IRedisStore>().WriteAsync(tx => tx.Start("1", new Trip("Oslo")));
        await travel.Services.GetRequiredService<IRecurringJobs>().RunNowAsync("audit");
        host.Mailer.Failure = mail => mail.OrderId == "dead" ? new PermanentFailureException(Secret) : new IOException(Secret);
        await host.Publisher.PublishAsync(new MailRequested("dead", "Hello"));
        await host.Publisher.PublishAsync(new MailRequested("pending", "Hello"));

        const string Events = "events?stream=mails&group=mailers&state=";
        foreach (var query in (string[])[Events + "dead", Events + "pending", "sagas?name=trip&id=1", "jobs?name=audit", "overview"])
        {
            await Eventually.HoldsAsync(async () => Assert.Matches(Secret, $"{await host.QueryAsync(query, "ann")}"), $"{query} has it");
            var shown = $"{await host.QueryAsync(query, "vic")}";
            Assert.DoesNotMatch(Secret, shown);
            Assert.Matches(@"(IO|PermanentFailure)Exception: \[hidden\]", shown);
        }
        Assert.Equal(0, (await host.QueryAsync($"{Events}dead&search={Secret}")).GetProperty("items").GetArrayLength());
        await travel.StopAsync();
    }

    [Fact]
    public async Task Malformed_report_of_another_service_breaks_no_view_and_no_action()
    {
        await using var host = await StartAsync();
        await using var connection = await ConnectionMultiplexer.ConnectAsync(host.ConnectionString);
        using var http = host.ClientOf("vic");
        var database = connection.GetDatabase();
        await database.SetAddAsync("redis:{instances}", "forger");
        await StoreAsync(Report);
        Assert.Contains("forger", await http.GetStringAsync("overview"), StringComparison.Ordinal);

        foreach (var report in Damage(Report))
        {
            await StoreAsync(report);
            foreach (var view in (string[])["overview", "findings", "locks", "jobs?name=reports/leap-day"])
            {
                using var response = await http.GetAsync(view);
                Assert.True(response.StatusCode == HttpStatusCode.OK, $"{view} has status {response.StatusCode} with {report}");
            }
            await host.ActAsync("groups/resume", new { stream = Mails, group = "mailers" });
        }

        Task StoreAsync(string json)
            => database.HashSetAsync("redis:{instances}:forger", "x", $"{DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()} {json}");
    }

    [Fact]
    public async Task Malformed_keys_of_one_record_type_or_stream_hide_no_other_part()
    {
        await using var host = await StartAsync();
        await using var connection = await ConnectionMultiplexer.ConnectAsync(host.ConnectionString);
        var database = connection.GetDatabase();
        await host.Store.WriteAsync(tx => tx.Set("7", new Purchase("paid", new("Ada", "1"))));
        await host.KillAsync(new MailRequested("7", "Hello"));

        await database.StringSetAsync("wallet:partitions", "many partitions '");
        await database.StreamAddAsync("mails:{orders:0}:dead", [new("deliveries", "x"), new("fields", "x")], $"{ulong.MaxValue}-0");
        await database.StreamAddAsync($"{Orders}:{{default}}", "a", "b", $"{ulong.MaxValue}-0");

        Assert.Matches("Ada", $"{await host.QueryAsync("records?id=7")}");
        Assert.Matches("mailers", $"{await host.QueryAsync("overview")}");
        Assert.Matches("Hello", $"{await host.QueryAsync("events?stream=mails&state=dead")}");
    }

    /// <summary>Replaces each value of a JSON text, at any depth, by each of a few bad values.</summary>
    private static IEnumerable<string> Damage(string json)
    {
        var count = Descendants(JsonNode.Parse(json)!).Count();
        for (var index = 0; index < count; index++)
        {
            foreach (var bad in (string[])["null", "\"\"", "\"}:{\\u0000\"", "99"])
            {
                var root = JsonNode.Parse(json)!;
                Descendants(root).ElementAt(index).ReplaceWith(JsonNode.Parse(bad));
                yield return root.ToJsonString();
            }
        }
    }

    private static IEnumerable<JsonNode> Descendants(JsonNode node)
    {
        var children = node is JsonObject properties ? properties.Select(property => property.Value) : node as JsonArray ?? [];
        return children.OfType<JsonNode>().SelectMany(child => Descendants(child).Prepend(child));
    }

    [RedisName("trip")]
    private sealed record Trip(string City);

    private sealed class Failing : IStep<Trip>, IRecurringJob
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => throw new IOException(Secret);

        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => throw new IOException(Secret);
    }
}
