using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using AspireRedis.Shop.Tests.Support;
using AspireRedis.Testing;

namespace AspireRedis.Shop.Tests;

public sealed class DeadLetterEndpointTests(ShopFixture fixture) : IClassFixture<ShopFixture>
{
    private const string Mails = ShopSystem.Mails;
    private const string Paid = "events:order-paid";

    private readonly ShopSystem _shop = fixture.Shop;

    private HttpClient Worker => _shop.WorkerInstance.Http;

    [Fact]
    public async Task What_cannot_be_read_is_listed_shown_requeued_and_deleted()
    {
        var mark = Guid.NewGuid().ToString("N");
        var entryId = await _shop.Database.StreamAddAsync(_shop.StreamOf(Mails, mark), [new("schema_version", 0), new("mark", mark)]);
        var letter = await FindAsync(mark);
        var url = $"/dead-letters/{Mails}/{letter.GetProperty("id").GetString()}";

        var shown = await Worker.GetFromJsonAsync<JsonElement>(url);

        Assert.Equal(letter.ToString(), shown.ToString());
        Assert.Equal("mailers", shown.GetProperty("group").GetString());
        Assert.Equal($"{entryId}", shown.GetProperty("entryId").GetString());
        Assert.Contains("unknown schema version '0'", shown.GetProperty("reason").GetString(), StringComparison.Ordinal);
        Assert.Equal(1, shown.GetProperty("deliveries").GetInt32());

        // The requeued event is still unreadable, so it becomes a new dead letter.
        using (var requeued = await Worker.PostAsync($"{url}/requeue", null))
        {
            Assert.Equal(HttpStatusCode.OK, requeued.StatusCode);
        }
        using (var again = await Worker.PostAsync($"{url}/requeue", null))
        {
            await again.AssertProblemAsync(HttpStatusCode.NotFound, "urn:aspireredis:problem:unknown-dead-letter");
        }
        url = $"/dead-letters/{Mails}/{(await FindAsync(mark)).GetProperty("id").GetString()}";

        using var deleted = await Worker.DeleteAsync(url);
        Assert.Equal(HttpStatusCode.NoContent, deleted.StatusCode);
        using var gone = await Worker.GetAsync(url);
        await gone.AssertProblemAsync(HttpStatusCode.NotFound, "urn:aspireredis:problem:unknown-dead-letter");
    }

    [Fact]
    public async Task A_service_shows_its_own_groups_and_letters_only()
    {
        var mark = Guid.NewGuid().ToString("N");
        // The event is unreadable for both groups of this stream.
        await _shop.Database.StreamAddAsync(_shop.StreamOf(Paid, mark), [new("schema_version", 0), new("mark", mark)]);
        await Eventually.TrueAsync(async () => (await LettersAsync(_shop.Inventory, Paid, mark)).Count == 2,
            "both groups have a dead letter");

        var letters = await LettersAsync(_shop.Inventory, Paid, mark);
        Assert.Equal(["sales", "stock"], letters.Select(letter => letter.GetProperty("group").GetString()).Order());
        using var foreign = await _shop.Orders.DeleteAsync($"/dead-letters/{Paid}/{letters[0].GetProperty("id").GetString()}");
        await foreign.AssertProblemAsync(HttpStatusCode.NotFound, "urn:aspireredis:problem:unknown-dead-letter");

        var own = (await _shop.Inventory.GetFromJsonAsync<JsonElement>("/dead-letters")).EnumerateArray();
        Assert.Equal([$"sales {Paid}", "stock events:order-ended", $"stock {Paid}"],
            own.Select(group => $"{group.GetProperty("group")} {group.GetProperty("stream")}").Order());

        // The health check must report the dead letters, because the items of their orders stay reserved.
        var consumers = (await _shop.Inventory.GetFromJsonAsync<JsonElement>("/health")).GetProperty("checks").GetProperty("consumers");
        Assert.Equal("Degraded", consumers.GetProperty("status").GetString());
        Assert.Contains("dead letters", consumers.GetProperty("description").GetString(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("/dead-letters/no-such-stream", HttpStatusCode.NotFound)]
    [InlineData("/dead-letters/email_stream/nonsense", HttpStatusCode.NotFound)]
    [InlineData("/dead-letters/email_stream/1-1", HttpStatusCode.NotFound)]
    [InlineData("/dead-letters/email_stream?count=0", HttpStatusCode.BadRequest)]
    [InlineData("/dead-letters/email_stream?count=1001", HttpStatusCode.BadRequest)]
    [InlineData("/dead-letters/email_stream?count=many", HttpStatusCode.BadRequest)]
    [InlineData("/dead-letters/email_stream?from=nonsense", HttpStatusCode.BadRequest)]
    public async Task Bad_input_is_a_problem(string url, HttpStatusCode status)
    {
        using var response = await Worker.GetAsync(url);
        await response.AssertProblemAsync(status);
    }

    [Theory]
    [InlineData("dry-run=true")]
    [InlineData("resaon=timeout")]
    [InlineData("letters=1")]
    [InlineData("olderThan=5")]
    [InlineData("olderThan=-01:00:00")]
    public async Task Requeue_with_a_mistake_in_the_query_gets_400(string query)
    {
        using var response = await Worker.PostAsync($"/dead-letters/{Mails}/requeue?{query}", null);
        var problem = await response.AssertProblemAsync(HttpStatusCode.BadRequest);
        Assert.Contains(query.Split('=')[0], $"{problem}", StringComparison.Ordinal);
    }

    private async Task<JsonElement> FindAsync(string mark)
    {
        await Eventually.TrueAsync(async () => (await LettersAsync(Worker, Mails, mark)).Count == 1, "the event is a dead letter");
        return (await LettersAsync(Worker, Mails, mark)).Single();
    }

    private static async Task<List<JsonElement>> LettersAsync(HttpClient service, string stream, string mark)
    {
        var page = await service.GetFromJsonAsync<JsonElement>($"/dead-letters/{stream}?count=1000");
        return [.. page.GetProperty("items").EnumerateArray()
            .Where(l => l.GetProperty("fields").TryGetProperty("mark", out var m) && m.GetString() == mark)];
    }
}
