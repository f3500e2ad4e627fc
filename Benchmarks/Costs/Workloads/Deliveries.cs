using AspireRedis.Coordination;

namespace AspireRedis.Costs;

/// <summary>Makes the same commit as <see cref="Commits"/>, and delivers its event to a handler that commits too.</summary>
internal sealed class Deliveries(IRedisStore store, UnfinishedWork unfinished) : Workload("d")
{
    public override Task PrepareAsync() => Account.OpenAsync(store, Ids);

    protected override Task RunAsync(string id)
    {
        unfinished.Begin();
        return store.TransactAsync(async tx =>
        {
            await Account.CreditAsync(tx, id);
            tx.Publish(new Paid(id, 1, "A payment"));
        });
    }

    protected override async Task<long> CountEffectsAsync()
    {
        var receipts = await Task.WhenAll(Ids.Select(id => store.GetAsync<Receipt>(id)));
        return receipts.Sum(receipt => receipt?.Total ?? 0);
    }
}

[RedisName("paid")]
internal sealed record Paid(string AccountId, long Amount, string Text);

[RedisName("receipt")]
internal sealed record Receipt(long Total, string Text);

internal sealed class ReceiptHandler(UnfinishedWork unfinished) : IEventHandler<Paid>
{
    public async Task HandleAsync(Paid message, EventContext context, CancellationToken cancellationToken)
    {
        await context.CommitAsync(
            async tx =>
            {
                var earlier = await tx.GetAsync<Receipt>(message.AccountId);
                tx.Set(message.AccountId, new Receipt((earlier?.Total ?? 0) + message.Amount, message.Text));
            },
            cancellationToken);
        unfinished.End();
    }
}
