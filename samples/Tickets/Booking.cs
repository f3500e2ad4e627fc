using AspireRedis.Coordination;

namespace Tickets;

// The state of the saga.
[RedisName("booking")]
public sealed record Booking(string[] Seats, string? ChargeId = null);

// The signal for which the saga waits.
[RedisName("booking-confirmed")]
public sealed record BookingConfirmed;

// A seat is free if it has no record.
[RedisName("seat")]
public sealed record Seat(string BookingId);
