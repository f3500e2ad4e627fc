using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace Tickets;

[JsonConverter(typeof(JsonStringEnumConverter<Status>))]
public enum Status
{
    Held,
    Expired,
    Confirmed,
    Paid,
    Issued,
    Failed,
    Refunded,
}

// Records. A seat is free if it has no record. A booking is the fold of its events.
public sealed record Seat(string BookingId);
public sealed record Booking(string Id, string[] Seats, Status Status);

// The events in the history of a booking.
public sealed record SeatsHeld(string Id, string[] Seats);
public sealed record BookingExpired(string Id);
public sealed record BookingConfirmed(string Id);
public sealed record BookingPaid(string Id);
public sealed record TicketsIssued(string Id);
public sealed record BookingFailed(string Id);
public sealed record BookingRefunded(string Id);

// The event of a timer. It can arrive after the booking was confirmed.
public sealed record HoldExpired(string Id);

internal static class Bookings
{
    public static void DeclareHistory(RecordBuilder<Booking> record) => record
        .StartsWith<SeatsHeld>(held => new Booking(held.Id, held.Seats, Status.Held))
        .Fold<BookingExpired>((booking, _) => booking with { Status = Status.Expired })
        .Fold<BookingConfirmed>((booking, _) => booking with { Status = Status.Confirmed })
        .Fold<BookingPaid>((booking, _) => booking with { Status = Status.Paid })
        .Fold<TicketsIssued>((booking, _) => booking with { Status = Status.Issued })
        .Fold<BookingFailed>((booking, _) => booking with { Status = Status.Failed })
        .Fold<BookingRefunded>((booking, _) => booking with { Status = Status.Refunded });

    /// <summary>Appends an event to a booking that has the expected status. A late event therefore does nothing.</summary>
    /// <returns>true if the event was appended; otherwise, false.</returns>
    public static async Task<bool> TryAppendAsync(this IRedisTransaction tx, string id, Status expected, object change)
    {
        var booking = await tx.GetAsync<Booking>(id);
        if (booking is null || booking.Status != expected)
        {
            return false;
        }

        await tx.AppendAsync<Booking>(id, change);
        if (change is BookingExpired or BookingFailed)
        {
            foreach (var seat in booking.Seats)
            {
                tx.Delete<Seat>(seat);
            }
        }

        return true;
    }
}
