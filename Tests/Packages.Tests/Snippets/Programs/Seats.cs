#region seats
using AspireRedis.Coordination;

var builder = WebApplication.CreateBuilder(args);
builder.AddRedisCoordination()   // Reads ConnectionStrings:redis.
    .Configure(options => options.ApplicationName = "cinema")
    .AddHandler<HoldExpired, FreeSeat>("expiry");
var app = builder.Build();

// Exactly one buyer gets a seat, however many instances run. The record, the event and the timer commit together.
app.MapPost("/seats/{id}/hold", (string id, string buyer, IIdempotentRequest request) =>
    request.CommitAsync(async tx =>
    {
        if (await tx.GetAsync<Seat>(id) is not null)
        {
            return Results.Conflict();
        }

        tx.Set(id, new Seat(buyer));
        tx.Publish(new SeatHeld(id, buyer));
        tx.Schedule(new HoldExpired(id), TimeSpan.FromSeconds(10), key: id);
        return Results.Ok();
    }))
    .RequireIdempotencyKey();   // A repeated request gets the first response.

app.Run();

[RedisName("seat")]
internal sealed record Seat(string Holder);
[RedisName("seat-held")]
internal sealed record SeatHeld(string Id, string Buyer);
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
#endregion
