using AspireRedis.Coordination;

namespace Starter.Api;

// You can rename or move a class, but never change its name in Redis.
[RedisName("seat")]
public sealed record Seat(string Holder);

[RedisName("hold-expired")]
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
