using AspireRedis.Coordination;

namespace MovedApp;

[RedisName("restock-due")]
internal sealed record RestockDue(Guid Id, int Quantity);

[RedisName("restock")]
internal sealed record Restock(int Quantity);

internal sealed class Restocking(StockDb db) : IIntegrationEventHandler<StockTaken>, IIntegrationEventHandler<RestockDue>
{
    public Task Handle(StockTaken message)
    {
        db.Schedule(new RestockDue(message.Id, message.Quantity), TimeSpan.FromMinutes(10));
        return db.SaveChangesAsync();
    }

    public Task Handle(RestockDue message)
    {
        db.Start($"{message.Id}", new Restock(message.Quantity));
        return db.SaveChangesAsync();
    }
}

internal sealed class Buy(StockDb db) : IStep<Restock>
{
    public Task<Next<Restock>> RunAsync(Restock state, StepContext context, CancellationToken cancellationToken)
        => context.CommitAsync(db, async () =>
        {
            var caller = Caller.Required;
            db.Purchases.Add(new Purchase { Tenant = caller.Tenant, CausedBy = caller.User, Quantity = state.Quantity });
            await db.SaveChangesAsync(cancellationToken);
            return Next.Continue(state);
        }, cancellationToken);
}
