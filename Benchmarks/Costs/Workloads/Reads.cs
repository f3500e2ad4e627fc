using AspireRedis.Coordination;

namespace AspireRedis.Costs;

/// <summary>Reads a record outside of a transaction.</summary>
internal sealed class Reads(IRedisStore store) : Workload("r")
{
    private long _found;

    public override Task PrepareAsync() => Account.OpenAsync(store, Ids);

    protected override async Task RunAsync(string id)
    {
        if (await store.GetAsync<Account>(id) is not null)
        {
            Interlocked.Increment(ref _found);
        }
    }

    protected override Task<long> CountEffectsAsync() => Task.FromResult(_found);
}
