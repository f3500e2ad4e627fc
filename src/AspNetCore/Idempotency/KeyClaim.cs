using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>One attempt's exclusive hold on an idempotency key. The first attempt also chooses the request's id.</summary>
internal sealed class KeyClaim(IRedisStore store, string id, ILease lease, IdempotencyClaim stored, bool isFirstAttempt)
{
    /// <summary>Gets the partitions, which spread the keys over the shards of a cluster.</summary>
    public static Partitions Partitions { get; } = new("idempotency", 16);

    public IdempotencyClaim Stored => stored;

    public bool IsFirstAttempt => isFirstAttempt;

    /// <summary>Waits until no other request with the key is running. Returns null after the timeout.</summary>
    public static Task<ILease?> TryLockAsync(ILeaseProvider leases, string id, TimeSpan timeout, CancellationToken cancellationToken)
    {
        // The lock must survive a failover. After a crash, it must expire before a repetition stops waiting, by default after 10 s.
        var options = new LeaseOptions { WaitTimeout = timeout, Ttl = TimeSpan.FromSeconds(8), OnlyFencedWrites = true };
        return leases.TryAcquireAsync(Partitions.LockName("idempotency-lock", id), options, cancellationToken);
    }

    /// <summary>Stores a claim, unless the key already has one.</summary>
    public static async Task<KeyClaim> TakeAsync(
        IRedisStore store, string id, ILease lease, IdempotencyClaim own, TimeSpan period, CancellationToken cancellationToken)
    {
        var stored = await store.TransactAsync(async tx =>
        {
            var earlier = await tx.GetAsync<IdempotencyClaim>(id).ConfigureAwait(false);
            if (earlier is null)
            {
                tx.Set(id, own, period);
            }
            // This comes last, because a full Redis accepts any write after a deletion.
            DeleteFence(tx, lease);
            return earlier ?? own;
        }, new() { Leases = [lease] }, cancellationToken).ConfigureAwait(false);
        return new(store, id, lease, stored, stored == own);
    }

    /// <summary>Frees the key, so that the client can correct its request.</summary>
    /// <returns>false if another attempt may have started.</returns>
    public Task<bool> TryFreeAsync() => TryChangeAsync(tx => tx.Delete<IdempotencyClaim>(id));

    /// <summary>Stores a refusal, and frees the key after a period.</summary>
    /// <returns>false if another attempt may have started.</returns>
    public Task<bool> TryRefuseAsync(StoredResponse refusal, TimeSpan period)
        => TryChangeAsync(tx => tx.Set(id, stored with { Refusal = refusal }, period));

    // The last fencing token of a lock stays for a day. Commits check the holder instead, so each key would only waste this memory.
    private static void DeleteFence(IRedisTransaction tx, ILease lease)
        => ((Transaction)tx).Write(LeaseKeys.Of(lease.Resource).Fence!, null, null);

    private async Task<bool> TryChangeAsync(Action<IRedisTransaction> change)
    {
        if (!isFirstAttempt)
        {
            return false;
        }
        try
        {
            await store.WriteAsync(tx =>
            {
                change(tx);
                DeleteFence(tx, lease);
            }, new() { Leases = [lease], IsRepeatable = true }).ConfigureAwait(false);
            return true;
        }
        catch (LeaseLostException)
        {
            return false;
        }
    }
}
