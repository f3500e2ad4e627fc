using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests.Full;

/// <summary>Tests the ticket sample, both standalone and with its AppHost.</summary>
public sealed class TicketsTests(RedisFixture redis) : TicketsTestBase(redis), IClassFixture<RedisFixture>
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
}
