using AspireRedis.Coordination;

namespace Starter.Api;

// The name 'seat' in Redis belongs to this class. Before you rename or move it, declare Record<Seat>(record => record.Name("seat")).
public sealed record Seat(string Holder);

// The name of this class selects its stream. Before you rename it, set its Name to "hold-expired" with ConfigureEvent.
internal sealed record HoldExpired(string Id);

// The handler is one transaction, which also marks the event as handled. It takes effect once, even after a crash.
internal sealed class FreeSeat : ITransactionalHandler<HoldExpired>
{
    public Task HandleAsync(HoldExpired message, IRedisTransaction tx, EventContext context)
    {
        tx.Delete<Seat>(message.Id);
        return Task.CompletedTask;
    }
}
