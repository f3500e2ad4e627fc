namespace Tickets;

// The state of the process.
public sealed record Booking(string[] Seats, string? ChargeId = null);

// The signal for which the process waits.
public sealed record BookingConfirmed;

// A seat is free if it has no record.
public sealed record Seat(string BookingId);
