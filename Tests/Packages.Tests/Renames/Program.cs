// The two services of RenamingTests. The symbol RENAMED renames and moves each class, and the test also renames both projects.
using AspireRedis.Coordination;
#if RENAMED
using Accepted = Domain.Confirmed;
using Charged = Domain.Debited;
using Cook = Domain.Chef;
using Delivery = Domain.Fulfilment;
using Ledger = Domain.Account;
using LedgerEvent = Domain.AccountEvent;
using Order = Domain.Purchase;
using OrderPlaced = Domain.PurchaseMade;
using Reminded = Domain.Notice;
using Reminder = Domain.Alarm;
using Ring = Domain.Chime;
using Row = Domain.Line;
#else
using Food;
#endif

var builder = WebApplication.CreateBuilder(args);
var redis = builder.AddRedisCoordination();
#if SENDER
redis.Configure(options => options.ApplicationName = "orders");
redis.AddSaga<Delivery>(saga => saga.WaitFor<Accepted>("acceptance", TimeSpan.FromSeconds(30)));
redis.Record<Ledger>(record => record.StartsWith<LedgerEvent>(happened => new Ledger(((Charged)happened).Euros)));
redis.Record<Row>(record => record.Projects<Ledger>(new Row(0), ledger => ledger.On<Charged>((_, e) => new Row(e.Event.Euros))));
#else
redis.Configure(options => options.ApplicationName = "restaurant");
redis.AddSaga<Delivery>();
redis.AddHandler<OrderPlaced, Cook>("kitchen");
redis.AddHandler<Reminder, Cook>("kitchen");
redis.AddChannelHandler<Ring, Cook>();
#endif

var app = builder.Build();
app.MapHealthChecks("/health");
app.MapGet("/rings", () => KitchenWork.Rings);
#if SENDER
app.MapPost("/orders/{id}", (string id, int euros, IIdempotentRequest request) => request.CommitAsync(async tx =>
{
    tx.Set(id, new Order(euros));
    await tx.AppendAsync<Ledger>(id, new Charged(euros));
    tx.Start(id, new Delivery(euros));
    tx.Publish(new OrderPlaced(id));
    tx.Schedule(new Reminder(id), TimeSpan.FromMilliseconds(500), key: id);
    tx.Broadcast(new Ring());
    return $"{Guid.NewGuid()}";
})).RequireIdempotencyKey();
app.MapGet("/orders/{id}", async (string id, IRedisStore store, ISagas sagas) =>
{
    var saga = await sagas.GetAsync<Delivery>(id);
    var history = await store.ReadHistoryAsync<Ledger>(id).ToListAsync();
    var row = await store.GetAsync<Row>(id);
    var reminded = await store.GetAsync<Reminded>(id);
    return $"{saga?.Status} {saga?.State?.Euros} {((Charged)history.Single().Event).Euros} {row?.Euros} {reminded?.Euros}";
});
#endif
app.Run();

public abstract class KitchenWork : ITransactionalHandler<OrderPlaced>, ITransactionalHandler<Reminder>, IChannelHandler<Ring>
{
    private static int s_rings;

    public static int Rings => s_rings;

    public Task HandleAsync(OrderPlaced placed, IRedisTransaction tx, EventContext context)
    {
        tx.Signal<Delivery>(placed.Id, new Accepted());
        return Task.CompletedTask;
    }

    public async Task HandleAsync(Reminder reminder, IRedisTransaction tx, EventContext context)
    {
        // This service only reads the order.
        var order = await tx.GetAsync<Order>(reminder.Id);
        tx.Set(reminder.Id, new Reminded(order!.Euros));
    }

    public Task HandleAsync(Ring ring, CancellationToken cancellationToken) => Task.FromResult(Interlocked.Increment(ref s_rings));
}

#if RENAMED
namespace Domain
{
    [RedisName("order")] public sealed record Purchase(int Euros);
    [RedisName("ledger")] public sealed record Account(int Euros);
    [RedisName("row")] public sealed record Line(int Euros);
    [RedisName("reminded")] public sealed record Notice(int Euros);
    [RedisName("delivery")] public sealed record Fulfilment(int Euros);
    [RedisName("accepted")] public sealed record Confirmed;
    [RedisName("order-placed")] public sealed record PurchaseMade(string Id);
    [RedisName("reminder")] public sealed record Alarm(string Id);
    [RedisName("ring")] public sealed record Chime;
    [RedisName("ledger-event")] public closed record AccountEvent;
    [RedisName("charged")] public sealed record Debited(int Euros) : AccountEvent;
    public sealed class Chef : KitchenWork;
}
#else
namespace Food
{
    [RedisName("order")] public sealed record Order(int Euros);
    [RedisName("ledger")] public sealed record Ledger(int Euros);
    [RedisName("row")] public sealed record Row(int Euros);
    [RedisName("reminded")] public sealed record Reminded(int Euros);
    [RedisName("delivery")] public sealed record Delivery(int Euros);
    [RedisName("accepted")] public sealed record Accepted;
    [RedisName("order-placed")] public sealed record OrderPlaced(string Id);
    [RedisName("reminder")] public sealed record Reminder(string Id);
    [RedisName("ring")] public sealed record Ring;
    [RedisName("ledger-event")] public closed record LedgerEvent;
    [RedisName("charged")] public sealed record Charged(int Euros) : LedgerEvent;
    public sealed class Cook : KitchenWork;
}
#endif
