using System.Net;
using System.Text.Json;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using static AspireRedis.Pages.Tests.Support.PageHost;

namespace AspireRedis.Pages.Tests;

/// <summary>Tests the endpoints that find and repair events.</summary>
public sealed class EventTests
{
    [Fact]
    public async Task Event_is_listed_under_its_current_state_and_a_retry_shows_its_error()
    {
        await using var host = await StartAsync();
        await host.Publisher.PublishAsync(new MailRequested("done", "Hello"));
        await Eventually.TrueAsync(async () => (await host.EventsAsync("done")).Count == 1, "the email is acknowledged");
        await host.FailOnceAsync(new("pending", "Hello"));
        await host.Store.WriteAsync(tx => tx.Schedule(new MailRequested("scheduled", "Hello"), TimeSpan.FromHours(1)));

        foreach (var state in (string[])["done", "pending", "scheduled"])
        {
            Assert.Equal(state, Assert.Single(await host.EventsAsync(state)).Field("orderId"));
        }
        Assert.Empty(await host.EventsAsync("waiting"));
        Assert.Empty(await host.EventsAsync("dead"));
        var retried = Assert.Single(await host.EventsAsync("pending", "connection REFUSED"));
        Assert.Equal("System.IO.IOException: Connection refused (smtp.example.org:587)", retried.Text("error"));
        Assert.Contains("MailHandler.HandleAsync", retried.Text("stackTrace"), StringComparison.Ordinal);
        Assert.Equal(1, retried.GetProperty("deliveries").GetInt32());
    }

    [Fact]
    public async Task Pages_contain_each_event_once_in_all_partitions()
    {
        await using var host = await StartAsync();
        await host.Get<IConsumerGroups>().CreateAsync(Mails, "absent", StartPosition.Beginning);
        var mails = Enumerable.Range(0, 330).Select(n => new MailRequested($"{n}", "Hi")).ToArray();
        var due = DateTimeOffset.UtcNow.AddDays(1);
        await host.KillAsync(mails);
        await Task.WhenAll(mails.Select(mail => host.Store.WriteAsync(tx => tx.Schedule(mail, due, $"{mail.OrderId}/a"))));

        foreach (var query in (string[])["dead", "scheduled", "done&group=mailers", "waiting&group=absent"])
        {
            Assert.Equal(mails.Select(mail => mail.OrderId).Order(),
                (await host.ListAsync($"events?stream={Mails}&state={query}")).Select(item => item.Field("orderId")).Order());
        }
        Assert.Empty(await host.ListAsync($"events?stream={Mails}&state=dead&group=absent"));
    }

    [Fact]
    public async Task Search_finds_an_id_any_text_or_the_exact_value_of_a_field()
    {
        await using var host = await StartAsync();
        await host.KillAsync(new("order-1", "Chair"), new("order-11", "Sofa", Card: new("Ada Lovelace", "4111")));
        var sofa = Assert.Single(await host.EventsAsync("dead", "sofa"));

        Assert.Equal(2, (await host.EventsAsync("dead", "order-1")).Count);
        Assert.Equal("Chair", Assert.Single(await host.EventsAsync("dead", "orderid=order-1")).Field("subject"));
        foreach (var search in (string[])[sofa.Text("id")!, sofa.Field("event_id")!, "lovelace", "rejected 'Sofa'"])
        {
            Assert.Equal("order-11", Assert.Single(await host.EventsAsync("dead", search)).Field("orderId"));
        }
    }

    [Fact]
    public async Task Editing_an_event_keeps_its_id_and_its_redacted_fields()
    {
        await using var host = await StartAsync();
        await host.KillAsync(new MailRequested("1", "Wrong", "swordfish", new("Ada", "4111-1111")));
        var letter = Assert.Single(await host.EventsAsync("dead"));
        foreach (var name in (string[])["event_id", "only_for_group", "password", "card"])
        {
            await EditAsync(new() { [name] = "x" }, HttpStatusCode.BadRequest);
        }

        await EditAsync(new() { ["subject"] = "Right" }, HttpStatusCode.OK);

        await Eventually.TrueAsync(() => !host.Mailer.Sent.IsEmpty, "the email is sent");
        Assert.Equal((new MailRequested("1", "Right", "swordfish", new("Ada", "4111-1111")), letter.Field("event_id")!),
            Assert.Single(host.Mailer.Sent));
        await EditAsync(new() { ["subject"] = "Again" }, HttpStatusCode.NotFound);
        Assert.DoesNotContain(host.Audit, line => line.Contains("Right", StringComparison.Ordinal));

        Task EditAsync(Dictionary<string, string> changes, HttpStatusCode expected)
            => host.ActAsync("dead-letters/requeue", new { stream = Mails, id = letter.Text("id"), changes }, expected);
    }

    [Fact]
    public async Task Redacted_fields_are_neither_shown_nor_searchable()
    {
        await using var host = await StartAsync();
        await host.KillAsync(new MailRequested("1", "Hello", "swordfish", new("Ada", "4111-1111")));

        var letter = Assert.Single(await host.EventsAsync("dead", "Ada"));

        Assert.Equal(("[hidden]", """{"holder":"Ada","number":"[hidden]"}""", "The mail server has rejected 'Hello' [hidden]"),
            (letter.Field("password"), letter.Field("card"), letter.Text("error")));
        Assert.DoesNotMatch("swordfish|4111-1111", $"{letter} {Assert.Single(await host.EventsAsync("done"))}");
        foreach (var search in (string[])["sword", "password=swordfish", "4111-11"])
        {
            Assert.Empty(await host.EventsAsync("dead", search));
            Assert.Equal(0,
                (await host.ActAsync("dead-letters/delete-all", new { stream = Mails, search })).GetProperty("count").GetInt32());
        }
    }

    [Theory]
    [InlineData("""[{"a":{"PASSWORD":{"b":"swordfish"}}}]""")]
    [InlineData("""{"pass\u0077ord":"swordfish"}""")]
    [InlineData("""{"password":"swordfish","password":"swordfish"}""")]
    [InlineData("""{"password":"swordfish""")]
    public async Task Sensitive_fields_stay_redacted_in_unusual_JSON(string json)
    {
        await using var host = await StartAsync();
        await host.KillAsync(new MailRequested(json, "Hello"));

        Assert.DoesNotContain("swordfish", $"{Assert.Single(await host.EventsAsync("dead"))}", StringComparison.Ordinal);
    }

    [Fact]
    public async Task Redaction_works_when_a_secret_resembles_the_placeholder_text()
    {
        await using var host = await StartAsync();
        await host.KillAsync(new MailRequested("1", "Hello", "Quiddenix", new("Ada", "hid")));

        Assert.Equal("The mail server has rejected 'Hello' [hidden]", Assert.Single(await host.EventsAsync("dead")).Text("error"));
        Assert.Empty(await host.EventsAsync("dead", "idden"));
    }

    [Fact]
    public async Task Error_text_is_hidden_if_it_might_quote_secrets_from_malformed_JSON()
    {
        await using var host = await StartAsync();
        // The error quotes the subject.
        await host.KillAsync(new MailRequested("""{"a":tru,"password":"swordfish"}""", "swordfish"));

        var letter = Assert.Single(await host.EventsAsync("dead"));

        Assert.DoesNotContain("swordfish", letter.Text("error") + letter.Text("stackTrace"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task All_matching_dead_letters_are_requeued_or_deleted_in_batches()
    {
        await using var host = await StartAsync();
        await host.KillAsync(
            [.. Enumerable.Range(0, 540).Select(n => new MailRequested($"{n}", n < 520 ? "Good" : n < 530 ? "Spam" : "Keep"))]);

        Assert.Equal([0], await ChangeAllAsync("delete-all", "Spam", "other"));
        Assert.Equal([10], await ChangeAllAsync("delete-all", "Spam", "mailers"));
        Assert.Equal([500, 20], await ChangeAllAsync("requeue-all", "subject=Good", null));

        await Eventually.TrueAsync(() => host.Mailer.Sent.Count == 520, "the emails are sent");
        Assert.Equal(Enumerable.Repeat("Keep", 10), (await host.EventsAsync("dead")).Select(letter => letter.Field("subject")));

        async Task<List<int>> ChangeAllAsync(string action, string search, string? group)
        {
            (List<int> counts, string? cursor) = ([], null);
            do
            {
                var batch = await host.ActAsync($"dead-letters/{action}", new { stream = Mails, search, group, cursor });
                counts.Add(batch.GetProperty("count").GetInt32());
                cursor = batch.Text("next");
            }
            while (cursor is not null);
            return counts;
        }
    }

    [Theory]
    [InlineData("a/b")]
    [InlineData("/Stühle: 100% + 1 & more?#")]
    public async Task Any_stream_name_is_accepted_and_URL_decoded_only_once(string stream)
    {
        await using var host = await StartAsync(mails: stream);
        await host.KillAsync(new MailRequested("1", "Hello"));
        using var http = host.ClientOf("ann");

        using var twice = await http.GetAsync($"events?state=dead&stream={Uri.EscapeDataString(Uri.EscapeDataString(stream))}");

        Assert.Equal(HttpStatusCode.NotFound, twice.StatusCode);
        await host.ActAsync(
            "dead-letters/delete", new { stream, id = Assert.Single(await host.EventsAsync("dead", "", stream)).Text("id") });
        Assert.Empty(await host.EventsAsync("dead", "", stream));
    }

    [Fact]
    public async Task Bad_input_gets_problem_details_and_changes_nothing()
    {
        await using var host = await StartAsync();
        await host.KillAsync(new MailRequested("1", "Hello"));
        using var http = host.ClientOf("ann");
        foreach (var (path, body, status) in new (string, string?, int)[]
        {
            ("events?stream=other&state=dead", null, 404), ("events?stream=mails&state=7", null, 400), ("jobs", null, 400),
            ("events?stream=mails&state=dead&cursor=0/x", null, 400), ("events?stream=mails&state=scheduled&cursor=0/x/y", null, 400),
            ("keys?stream=mails&group=mailers", null, 400), ("keys?stream=mails&key=a", null, 400),
            ("keys/delete", """{"stream":"mails","group":"mailers","key":"a","until":["1-1"]}""", 400),
            ("locks?cursor=-1/0", null, 400), ("jobs?name=other", null, 404), ("jobs?name=reports/leap-day&cursor=x", null, 400),
            ("../assets/..%2FAspNetCore.csproj", null, 404),
            ("dead-letters/delete-all", """{"stream":"mails","serach":"x"}""", 400),
            ("dead-letters/delete-all", """{"stream":"mails","id":"1-1@0"}""", 400),
            ("dead-letters/delete-all", """{"stream":"mails","cursor":"x"}""", 400),
            ("dead-letters/delete", """{"stream":"mails"}""", 400), ("dead-letters/delete", """{"stream":"mails","id":"x"}""", 404),
            ("dead-letters/delete", "null", 400), ("dead-letters/delete", "{", 400), ("groups/pause", """{"stream":"mails"}""", 400),
            ("jobs/run", """{"name":"other"}""", 404),
        })
        {
            using var content = new StringContent(body ?? "", null, "application/json");
            using var response = await (body is null ? http.GetAsync(path) : http.PostAsync(path, content));
            Assert.Equal((path, body, status), (path, body, (int)response.StatusCode));
            Assert.Equal("application/problem+json", response.Content.Headers.ContentType?.MediaType);
            Assert.NotEmpty(JsonElement.Parse(await response.Content.ReadAsStringAsync()).Text("detail")!);
        }
        Assert.Single(await host.EventsAsync("dead"));
    }
}
