using System.Net;
using System.Text.Json;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Shop.Tests.Endpoints;

/// <summary>Uses the page of Orders.Api, whose Redis user must be able to see and repair the work of the other services.</summary>
public sealed class OperatorPageTests(ShopFixture fixture) : IClassFixture<ShopFixture>
{
    private const string Mails = ShopSystem.Mails;
    private const string EndedOrders = "events:order-ended";

    private readonly ShopSystem _shop = fixture.Shop;

    [Fact]
    public async Task Operator_finds_the_unsent_email_of_an_order_and_repairs_it()
    {
        var orderId = (await _shop.PlaceOrderAsync(OrderRequest.For(await _shop.NewProductAsync(stock: 1)))).OrderId;
        await _shop.WaitForMailAsync(orderId);
        var request = await _shop.NewMailRequestAsync(orderId, "Repaired");
        var entryId = await _shop.Database.StreamAddAsync(
            _shop.StreamOf(Mails, orderId), [.. request.Select(field => field.Name == "schema_version" ? new(field.Name, 0) : field)]);

        var letter = await FindDeadAsync(Mails, $"orderId={orderId}");
        Assert.Equal(("mailers", $"{entryId}", 1),
            (letter.GetProperty("group").GetString(), letter.GetProperty("entryId").GetString(),
                letter.GetProperty("deliveries").GetInt32()));
        Assert.Contains("invalid schema version '0'", letter.GetProperty("error").GetString(), StringComparison.Ordinal);

        await ActAsync("groups/pause", new { stream = Mails, group = "mailers" });
        await ActAsync("groups/resume", new { stream = Mails, group = "mailers" });
        // The requeued event is still unreadable, so it becomes a new dead letter.
        await ActAsync("dead-letters/requeue", new { stream = Mails, id = letter.GetProperty("id") });
        letter = await FindDeadAsync(Mails, orderId);
        await ActAsync(
            "dead-letters/requeue", new { stream = Mails, id = letter.GetProperty("id"), changes = new { schema_version = "1" } });

        await Eventually.TrueAsync(() => _shop.MailsAbout(orderId).Any(mail => mail.Subject == "Repaired"), "the email is sent");
        Assert.Empty(await SearchAsync(Mails, "dead", orderId));
    }

    [Fact]
    public async Task Operator_page_shows_consumer_groups_dead_letters_and_locks_of_all_services()
    {
        var mark = Guid.NewGuid().ToString("N");
        await _shop.Database.StreamAddAsync(_shop.StreamOf(EndedOrders, mark), [new("schema_version", 0), new("mark", mark)]);
        await Eventually.HoldsAsync(async () => Assert.Equal(
            ["stock"],
            (await SearchAsync(EndedOrders, "dead", mark)).Select(letter => letter.GetProperty("group").GetString()).Order()),
            "the group of Inventory.Api has a dead letter");

        var groups = (await GetAsync("overview")).GetProperty("streams").EnumerateArray()
            .SelectMany(stream => stream.GetProperty("groups").EnumerateArray());
        Assert.Equal(["mailers", "payments", "product-sales@v1", "stock", "timeouts"],
            groups.Select(group => group.GetProperty("group").GetString()).Distinct().Order());
        await using var lease = await _shop.InventoryInstance.Get<ILeaseProvider>().AcquireAsync(_shop.Partitions.StockLockOf(mark));
        Assert.Contains(mark, $"{await GetAsync("locks")}", StringComparison.Ordinal);

        // The health check must report the dead letters, because they need an operator.
        var consumers = (await _shop.Inventory.GetFromJsonAsync<JsonElement>("/health")).GetProperty("checks").GetProperty("consumers");
        Assert.Equal("Degraded", consumers.GetProperty("status").GetString());
        Assert.Contains(EndedOrders, consumers.GetProperty("description").GetString(), StringComparison.Ordinal);
        var health = await _shop.InventoryInstance.Get<HealthCheckService>().CheckHealthAsync(check => check.Name == "consumers");
        Assert.Matches($@"Failure dead-letters:{EndedOrders} \(\d+\)", health.Entries["consumers"].Data.Findings());
    }

    [Fact]
    public async Task Shop_page_shows_the_same_groups_as_the_page_for_operators() => await Eventually.HoldsAsync(
        async () =>
        {
            var streams = (await GetAsync("overview")).GetProperty("streams").EnumerateArray();
            var expected = streams.SelectMany(GroupsIn).Order().ToList();
            Assert.Contains("monthly-sales:changes product-sales@v1", expected);
            Assert.Equal(expected, GroupsIn(await _shop.Orders.GetFromJsonAsync<JsonElement>("/system")).Order());

            static IEnumerable<string> GroupsIn(JsonElement parent)
                => parent.GetProperty("groups").EnumerateArray().Select(group => $"{group.GetProperty("stream")} {group.GetProperty("group")}");
        },
        "both pages show the same groups");

    [Fact]
    public async Task Page_can_read_each_job_that_a_service_reports()
    {
        string?[] names = [];
        await Eventually.HoldsAsync(
            async () =>
            {
                var instances = (await GetAsync("overview")).GetProperty("instances").EnumerateArray();
                var jobs = instances.SelectMany(instance => instance.GetProperty("jobs").EnumerateArray());
                names = [.. jobs.Select(job => job.GetProperty("name").GetString()).Distinct().Order()];
                Assert.Equal("delete-old-orders delete-old-sales reminders", string.Join(' ', names));
            },
            "the services have reported their own jobs, and no idle job for migrations");

        foreach (var name in names)
        {
            Assert.Single((await GetAsync($"jobs?name={name}")).GetProperty("items").EnumerateArray());
        }
    }

    [Fact]
    public async Task Page_hides_the_customer_of_an_order()
    {
        var orderId = (await _shop.PlaceOrderAsync(OrderRequest.For(await _shop.NewProductAsync(stock: 1)))).OrderId;

        // Without a group, the search covers all entries of the stream.
        var placed = Assert.Single(await SearchAsync("events:order-placed", "waiting", orderId));

        Assert.Equal("[hidden]", placed.GetProperty("fields").EnumerateArray()
            .Single(field => field.GetProperty("name").GetString() == "userId").GetProperty("value").GetString());
    }

    private Task<JsonElement> GetAsync(string query) => _shop.Orders.GetFromJsonAsync<JsonElement>($"/operations/api/{query}");

    private async Task ActAsync(string action, object body)
    {
        using var response = await _shop.Orders.PostAsJsonAsync($"/operations/api/{action}", body);
        Assert.Equal(HttpStatusCode.OK, response.StatusCode);
    }

    private async Task<JsonElement[]> SearchAsync(string stream, string state, string search)
        => [.. (await GetAsync($"events?stream={stream}&state={state}&search={Uri.EscapeDataString(search)}")).GetProperty("items")
            .EnumerateArray()];

    private async Task<JsonElement> FindDeadAsync(string stream, string search)
    {
        await Eventually.TrueAsync(async () => (await SearchAsync(stream, "dead", search)).Length == 1, "the event is a dead letter");
        return (await SearchAsync(stream, "dead", search)).Single();
    }
}
