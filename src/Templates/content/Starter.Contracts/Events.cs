using AspireRedis.Coordination;

namespace Starter.Contracts;

// The name selects the stream, so you can rename or move the class, but never change the name.
[RedisName("seat-held")]
public sealed record SeatHeld(string SeatId, string Buyer);
