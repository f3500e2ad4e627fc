using AspireRedis.Coordination;

namespace AspireRedis.Costs;

/// <summary>Acquires a free lock, and releases it.</summary>
internal sealed class Locks(ILeaseProvider leases) : Workload("lock:a")
{
    private long _held;

    protected override async Task RunAsync(string id)
    {
        await using var lease = await leases.AcquireAsync(id);
        if (lease.IsHeld)
        {
            Interlocked.Increment(ref _held);
        }
    }

    protected override Task<long> CountEffectsAsync() => Task.FromResult(_held);
}
