using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace Tickets;

[JsonConverter(typeof(JsonStringEnumConverter<Status>))]
public enum Status { Held, Expired, Confirmed, Paid, Issued, Failed, Refunded }

// Records. A seat is free if it has no record.
public sealed record Seat(string BookingId);
public sealed record Booking(string Id, string[] Seats, Status Status);

// Events.
public sealed record HoldExpired(string Id);
public sealed record BookingConfirmed(string Id);
public sealed record BookingPaid(string Id);
public sealed record BookingFailed(string Id);

internal static class Bookings
{
    /// <summary>Changes the status of a booking. Returns false if the booking has moved on, so that a late event does nothing.</summary>
    public static async Task<bool> MoveAsync(this IRedisTransaction tx, string id, Status from, Status to)
    {
        if (await tx.GetAsync<Booking>(id) is not { } booking || booking.Status != from)
        {
            return false;
        }
        tx.Set(id, booking with { Status = to });
        Array.ForEach(to is Status.Expired or Status.Failed ? booking.Seats : [], tx.Delete<Seat>);
        return true;
    }
}
