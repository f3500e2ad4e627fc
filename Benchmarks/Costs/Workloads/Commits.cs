using AspireRedis.Coordination;

namespace AspireRedis.Costs;

/// <summary>Changes a record with one index, and publishes an event that nobody handles.</summary>
internal sealed class Commits(IRedisStore store) : Workload("c")
{
    public override Task PrepareAsync() => Account.OpenAsync(store, Ids);

    protected override Task RunAsync(string id) => store.TransactAsync(async tx =>
    {
        await Account.CreditAsync(tx, id);
        tx.Publish(new Noted(id, 1, "A payment"));
    });

    protected override Task<long> CountEffectsAsync() => Account.SumAsync(store, Ids);
}

[RedisName("noted")]
internal sealed record Noted(string AccountId, long Amount, string Text);
