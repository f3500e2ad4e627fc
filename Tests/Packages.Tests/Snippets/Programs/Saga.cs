using AspireRedis.Coordination;

var builder = WebApplication.CreateBuilder(args);
var redis = builder.AddRedisCoordination();   // Reads ConnectionStrings:redis.
redis.Configure(options => options.ApplicationName = "shop");
redis.AddSaga<Purchase>(saga => saga
    .Step<Charge>("charge")
    .Step<Ship>("ship"));
var app = builder.Build();

app.MapPut("/purchases/{id}", (string id, string city, IRedisStore store) =>
    store.WriteAsync(tx => tx.Start(id, new Purchase(city))));
app.MapGet("/purchases/{id}", (string id, ISagas sagas) => sagas.GetAsync<Purchase>(id));
app.Run();

// The state of the saga, which each step receives and returns.
[RedisName("purchase")]
internal sealed record Purchase(string City);

internal sealed class Charge : IStep<Purchase>, IUndo<Purchase>
{
    public Task<Next<Purchase>> RunAsync(Purchase purchase, StepContext context, CancellationToken token)
    {
        Console.WriteLine($"Charged {context.IdempotencyKey}");
        return Task.FromResult(Next.Continue(purchase));
    }

    public Task UndoAsync(Purchase purchase, StepContext context, CancellationToken token)
    {
        Console.WriteLine($"Refunded {context.IdempotencyKey}");
        return Task.CompletedTask;
    }
}

internal sealed class Ship : IStep<Purchase>
{
    public Task<Next<Purchase>> RunAsync(Purchase purchase, StepContext context, CancellationToken token)
        => Task.FromResult(purchase.City == "Atlantis" ? Next.Fail("No carrier.") : Next.Continue(purchase));
}
