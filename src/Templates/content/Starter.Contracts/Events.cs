using AspireRedis.Coordination;

namespace Starter.Contracts;

public sealed record SeatHeld(string SeatId, string Buyer);

public static class Events
{
    // Each service calls this. The Name selects the stream, so you can rename or move the class, but never change the Name.
    public static RedisCoordinationBuilder AddContracts(this RedisCoordinationBuilder redis)
        => redis.ConfigureEvent<SeatHeld>(options => options.Name = "seat-held");
}
