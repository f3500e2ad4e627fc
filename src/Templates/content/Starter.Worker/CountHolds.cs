using AspireRedis.Coordination;
using Starter.Contracts;

namespace Starter.Worker;

// This service owns the name. Another service needs another name for its own records.
[RedisName("seat-demand")]
public sealed record SeatDemand(int Holds);

// The handler is one transaction, so it counts each event once, even if the event arrives twice.
internal sealed class CountHolds : ITransactionalHandler<SeatHeld>
{
    public async Task HandleAsync(SeatHeld message, IRedisTransaction tx, EventContext context)
    {
        var demand = await tx.GetAsync<SeatDemand>(message.SeatId) ?? new SeatDemand(Holds: 0);
        tx.Set(message.SeatId, demand with { Holds = demand.Holds + 1 });
    }
}
