using Aspire.Hosting.Testing;
using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests;

/// <summary>Tests the ticket sample, both standalone and with its AppHost.</summary>
public sealed class TicketsTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Seats_are_held_issued_and_refunded()
    {
        await using var service = await StartAsync("00:10:00");

        await AssertBookingAsync(service.Http);

        var jammed = await ReadAsync(await HoldAsync(service.Http, "jammed", "A13"));
        await service.Http.PostAsync($"/bookings/{jammed.Id}/confirm", null);
        await UntilAsync(service.Http, jammed, "Undone");
        await UntilAsync(service.Http, await ReadAsync(await HoldAsync(service.Http, "again", "A13")), "Waiting");
    }

    [Fact]
    public async Task Seat_hold_expires_even_if_the_service_was_killed()
    {
        Booking booking;
        await using (var killed = await StartAsync("00:00:01"))
        {
            booking = await ReadAsync(await HoldAsync(killed.Http, "expiring", "C1", "C2"));
            await Eventually.HoldsAsync(
                async () => Assert.DoesNotContain("Running", await killed.Http.GetStringAsync($"/bookings/{booking.Id}")), "the wait has begun");
            killed.Process.Kill();
        }
        await using var service = await StartAsync("00:10:00");

        await UntilAsync(service.Http, booking, "Undone");

        await UntilAsync(service.Http, await ReadAsync(await HoldAsync(service.Http, "next", "C1", "C2")), "Waiting");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task AppHost_starts_the_sample_on_Sentinels()
    {
        using var bound = new CancellationTokenSource(TimeSpan.FromMinutes(4));
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.Tickets_AppHost>([$"--Redis:Mode={RedisMode.Available}"], bound.Token);
        await using var app = await builder.BuildAsync(bound.Token);
        await app.StartAsync(bound.Token);
        await app.ResourceNotifications.WaitForResourceHealthyAsync("tickets", bound.Token);
        using var http = app.CreateHttpClient("tickets");
        await Eventually.TrueAsync(async () => (await http.GetAsync("/health")).IsSuccessStatusCode, "the API is healthy", cancellationToken: bound.Token);

        await AssertBookingAsync(http);
    }

    private static async Task AssertBookingAsync(HttpClient http)
    {
        // All buyers want the seat B0, so only one of them may get any seat.
        var answers = await Task.WhenAll(Enumerable.Range(1, 10).Select(n => HoldAsync(http, $"buyer-{n}", $"B{n}", "B0")));
        Booking booking = null!;
        await Eventually.HoldsAsync(
            async () =>
            {
                var all = await Task.WhenAll(answers.Select(answer => http.GetFromJsonAsync<Booking>(answer.Headers.Location)));
                booking = Assert.Single(all, one => one!.Status != "Undone")!;
            },
            "one booking remains");
        var winner = booking.Seats[0][1..];
        Assert.Equal(booking.Id, (await ReadAsync(await HoldAsync(http, $"buyer-{winner}", booking.Seats))).Id);
        var others = await ReadAsync(await HoldAsync(http, "others", [.. Enumerable.Range(1, 10).Select(n => $"B{n}").Except(booking.Seats)]));
        await UntilAsync(http, others, "Waiting");

        await http.PostAsync($"/bookings/{booking.Id}/confirm", null);
        await UntilAsync(http, booking, "Completed");
    }

    private static Task<HttpResponseMessage> HoldAsync(HttpClient http, string key, params string[] seats)
        => http.SendAsync(new(HttpMethod.Post, "/bookings") { Content = JsonContent.Create(seats), Headers = { { "Idempotency-Key", IdempotencyKey.Of(key) } } });

    private static async Task<Booking> ReadAsync(HttpResponseMessage response)
        => (await response.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<Booking>())!;

    private static Task UntilAsync(HttpClient http, Booking booking, string status) => Eventually.HoldsAsync(
        async () => Assert.Equal(status, (await ReadAsync(await http.GetAsync($"/bookings/{booking.Id}"))).Status), $"the booking is {status}");

    private async Task<Service> StartAsync(string holdPeriod)
    {
        var url = ShopServices.NewUrl();
        var process = ServiceProcess.StartDotNet(BuiltProject.Path("samples/Tickets"), new Dictionary<string, string?>
        {
            ["ConnectionStrings__redis"] = redis.ConnectionString,
            ["ASPNETCORE_URLS"] = url,
            ["HoldPeriod"] = holdPeriod,
            ["Consumer__MinIdle"] = "00:00:02",
        });
        await process.WaitHealthyAsync(new Uri($"{url}/health"));
        return new(process, new HttpClient { BaseAddress = new Uri(url) });
    }

    private sealed record Booking(string Id, string[] Seats, string Status);

    private sealed record Service(ServiceProcess Process, HttpClient Http) : IAsyncDisposable
    {
        public ValueTask DisposeAsync()
        {
            Http.Dispose();
            return Process.DisposeAsync();
        }
    }
}
