using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>One attempt's hold on an idempotency key. The first attempt also chooses the request's id.</summary>
/// <remarks>
/// An endpoint that is one transaction has no lease, and stores its claim only when it ends. Both kinds of endpoint
/// store the same data, so they recognize each other's keys, for example during a rolling upgrade.
/// </remarks>
internal sealed class KeyClaim(
    IRedisStore store,
    RecordType type,
    string id,
    ILease? lease,
    IdempotencyClaim stored,
    bool isFirstAttempt)
{
    public IdempotencyClaim Stored => stored;

    public bool IsFirstAttempt => isFirstAttempt;

    /// <summary>Waits until no other request with the key is running. Returns null after the timeout.</summary>
    public static Task<ILease?> TryLockAsync(
        ILeaseProvider leases,
        string partition,
        string id,
        TimeSpan timeout,
        CancellationToken cancellationToken)
    {
        // The lock must survive a failover. After a crash, it must expire before a repetition stops waiting, by default
        // after 10 s.
        var options = new LeaseOptions
        {
            WaitTimeout = timeout,
            Ttl = TimeSpan.FromSeconds(8),
            OnlyFencedWrites = true,
        };
        return leases.TryAcquireAsync($"idempotency-lock:{partition}/{id}", options, cancellationToken);
    }

    /// <summary>Stores a claim, unless the key already has one.</summary>
    public static async Task<KeyClaim> TakeAsync(
        IRedisStore store,
        RecordType type,
        string id,
        ILease lease,
        IdempotencyClaim newClaim,
        TimeSpan period,
        CancellationToken cancellationToken)
    {
        var options = new TransactionOptions { Leases = [lease] };
        var stored = await store.TransactAsync(GetOrAddAsync, options, cancellationToken).ConfigureAwait(false);
        return new KeyClaim(store, type, id, lease, stored, isFirstAttempt: stored == newClaim);

        async Task<IdempotencyClaim> GetOrAddAsync(IRedisTransaction tx)
        {
            var earlier = await tx.GetAsync<IdempotencyClaim>(id).ConfigureAwait(false);
            if (earlier is null)
            {
                tx.Set(id, newClaim, period);
            }

            DeleteFence(tx, lease);
            return earlier ?? newClaim;
        }
    }

    /// <summary>
    /// Returns the claim on a key, once it is durable; null if there is none. A new key costs only one read.
    /// </summary>
    public static async Task<IdempotencyClaim?> FindAsync(
        IRedisStore store,
        string id,
        CancellationToken cancellationToken)
    {
        if (await store.GetAsync<IdempotencyClaim>(id, cancellationToken).ConfigureAwait(false) is null)
        {
            return null;
        }

        var options = new TransactionOptions { EvenIfFull = true };
        return await store
            .TransactAsync(tx => tx.GetAsync<IdempotencyClaim>(id), options, cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>
    /// Restarts the retention period for a later attempt. Otherwise, the key could expire right after its commit.
    /// </summary>
    public Task RenewAsync(TimeSpan period, CancellationToken cancellationToken)
    {
        if (isFirstAttempt)
        {
            return Task.CompletedTask;
        }

        return WriteUnderLeaseAsync(tx => tx.Set(id, stored, period), cancellationToken);
    }

    /// <summary>Runs the function of the final commit. Without a lease, also stores the claim in that commit.</summary>
    /// <exception cref="KeyTakenException">Another request has claimed the key first.</exception>
    public async Task<byte[]> RunFinalCommitAsync(
        IRedisTransaction tx,
        Func<IRedisTransaction, Task<byte[]>> function,
        TimeSpan period)
    {
        if (lease is not null)
        {
            return await function(tx).ConfigureAwait(false);
        }

        ((IRawTransaction)tx).Prefetch(type.KeyOf(id));
        byte[] response;
        try
        {
            response = await function(tx).ConfigureAwait(false);
        }
        catch (Exception e) when (!RedisFailure.IsOutage(e))
        {
            // The function may have failed only because a duplicate has changed its records.
            await ThrowIfTakenAsync(tx).ConfigureAwait(false);
            throw;
        }

        await ThrowIfTakenAsync(tx).ConfigureAwait(false);
        tx.Set(id, stored, period);
        return response;
    }

    /// <summary>Frees the key, so that the client can correct its request.</summary>
    /// <returns>false if another attempt may have started.</returns>
    public Task<bool> TryFreeAsync()
    {
        return TryChangeAsync(tx => tx.Delete<IdempotencyClaim>(id));
    }

    /// <summary>Stores a refusal, and frees the key after a period.</summary>
    /// <returns>false if another attempt may have started.</returns>
    public Task<bool> TryRefuseAsync(StoredResponse refusal, TimeSpan period)
    {
        return TryChangeAsync(tx => tx.Set(id, stored with { Refusal = refusal }, period));
    }

    // The last fencing token of a lock stays for a day. Commits check the holder instead, so each key would only waste
    // this memory.
    private static void DeleteFence(IRedisTransaction tx, ILease lease)
    {
        var fence = LeaseKeys.Of(lease.Resource).Fence;
        ((Transaction)tx).Write(fence!, null, null);
    }

    private Task WriteUnderLeaseAsync(Action<IRedisTransaction> change, CancellationToken cancellationToken)
    {
        var options = new TransactionOptions { Leases = [lease!] };
        return store.WriteAsync(Write, options, cancellationToken);

        void Write(IRedisTransaction tx)
        {
            change(tx);
            DeleteFence(tx, lease!);
        }
    }

    private async Task ThrowIfTakenAsync(IRedisTransaction tx)
    {
        if (await tx.GetAsync<IdempotencyClaim>(id).ConfigureAwait(false) is { } earlier)
        {
            throw new KeyTakenException(earlier);
        }
    }

    private async Task<bool> TryChangeAsync(Action<IRedisTransaction> change)
    {
        if (!isFirstAttempt)
        {
            return false;
        }

        UnitOfWork.Suppress();
        if (lease is null)
        {
            return await store.TransactAsync(ChangeIfFreeAsync).ConfigureAwait(false);
        }

        try
        {
            await WriteUnderLeaseAsync(change, CancellationToken.None).ConfigureAwait(false);
            return true;
        }
        catch (LeaseLostException)
        {
            return false;
        }

        async Task<bool> ChangeIfFreeAsync(IRedisTransaction tx)
        {
            if (await tx.GetAsync<IdempotencyClaim>(id).ConfigureAwait(false) is not null)
            {
                return false;
            }

            change(tx);
            return true;
        }
    }

    /// <summary>Discards the changes of a final commit, because another request has claimed the key.</summary>
    public sealed class KeyTakenException(IdempotencyClaim claim) : Exception
    {
        public IdempotencyClaim Claim => claim;
    }
}
