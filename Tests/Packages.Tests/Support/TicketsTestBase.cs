using System.Net.Http.Json;
using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests.Support;

/// <summary>Contains the helpers that the <c>TicketsTests</c> of several tiers share.</summary>
public abstract class TicketsTestBase(RedisFixture redis)
{
    private protected static async Task AssertBookingAsync(HttpClient http)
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

    private protected static Task<HttpResponseMessage> HoldAsync(HttpClient http, string key, params string[] seats)
        => http.SendAsync(new(HttpMethod.Post, "/bookings") { Content = JsonContent.Create(seats), Headers = { { "Idempotency-Key", IdempotencyKey.Of(key) } } });

    private protected static async Task<Booking> ReadAsync(HttpResponseMessage response)
        => (await response.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<Booking>())!;

    private protected static Task UntilAsync(HttpClient http, Booking booking, string status) => Eventually.HoldsAsync(
        async () => Assert.Equal(status, (await ReadAsync(await http.GetAsync($"/bookings/{booking.Id}"))).Status), $"the booking is {status}");

    private protected async Task<Service> StartAsync(string holdPeriod)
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

    private protected sealed record Booking(string Id, string[] Seats, string Status);

    private protected sealed record Service(ServiceProcess Process, HttpClient Http) : IAsyncDisposable
    {
        public ValueTask DisposeAsync()
        {
            Http.Dispose();
            return Process.DisposeAsync();
        }
    }
}
