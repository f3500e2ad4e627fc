using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace Tickets;

[JsonConverter(typeof(JsonStringEnumConverter<Status>))]
public enum Status { Held, Expired, Confirmed, Paid, Issued, Failed, Refunded }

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

    /// <summary>Appends an event to a booking. Returns false if the booking has moved on, so that a late event does nothing.</summary>
    public static async Task<bool> MoveAsync(this IRedisTransaction tx, string id, Status from, object happened)
    {
        if (await tx.GetAsync<Booking>(id) is not { } booking || booking.Status != from)
        {
            return false;
        }
        await tx.AppendAsync<Booking>(id, happened);
        if (happened is BookingExpired or BookingFailed)
        {
            Array.ForEach(booking.Seats, tx.Delete<Seat>);
        }
        return true;
    }
}
