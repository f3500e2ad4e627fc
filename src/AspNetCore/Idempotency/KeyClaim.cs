using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Claims an idempotency key for one attempt of a request, and stores the response in the final commit.</summary>
/// <remarks>
/// An attempt commits only while the key belongs to its request and has no response. The claim merely makes duplicates
/// wait. Claiming waits for no replica: if a failover loses the key, the client has to repeat its request.
/// If any attempt may commit in SQL, a commit in Redis also needs the claim, because Redis cannot see that attempt's response.
/// </remarks>
/// <param name="store">The store.</param>
/// <param name="key">The Redis key of the <see cref="StoredRequest"/>.</param>
/// <param name="request">This request.</param>
/// <param name="owner">This attempt.</param>
/// <param name="options">The endpoint's options.</param>
/// <param name="requested">The durability that the request asks for; null if it asks for none.</param>
/// <param name="clock">The clock.</param>
internal sealed class KeyClaim(
    RedisStore store,
    string key,
    StoredRequest request,
    ClaimOwner owner,
    IdempotencyOptions options,
    Durability? requested,
    TimeProvider clock) : IAsyncDisposable
{
    private const int MaxPauseMilliseconds = 200;

    // After a crash, the claim must expire before a repetition stops waiting, which it does after 10 s.
    private static readonly TimeSpan s_timeToLive = TimeSpan.FromSeconds(7);
    private static readonly TimeSpan s_renewInterval = s_timeToLive / 4;
    private static readonly TimeSpan s_releaseTimeout = TimeSpan.FromSeconds(1);
    private static readonly RedisTransactionOptions s_withoutReplicas = new() { Durability = Durability.Memory };

    private readonly string _claimKey = $"{key}:claim";
    private readonly StoredRequest _newRequest = request;
    private readonly string _ownStore = request.Store!;
    private StoredRequest _request = request;
    private Change.Write[] _claimWrites = [];
    private Task _renewal = Task.CompletedTask;
    private ITimer? _timer;
    private bool _mayBeHeld;
    private (StoredRequest Request, TimeSpan TimeToLive)? _endedInSql;

    public StoredRequest Request => _request;

    public string RequestId => _request.Id;

    /// <summary>Gets a value indicating whether an earlier attempt may have used another store than this one does.</summary>
    public bool MayHaveOtherStore => _request.Store != _ownStore;

    /// <summary>Gets or sets a value indicating whether the key must stay in use even if this attempt fails.</summary>
    /// <remarks>Another system may know the request's id, or SQL may have its commit.</remarks>
    public bool MustKeepKey { get; set; }

    /// <summary>Gets or sets a value indicating whether Redis knew no earlier attempt.</summary>
    private bool IsFirstAttempt { get; set; }

    private bool MayFreeKey => IsFirstAttempt && !MustKeepKey;

    /// <summary>Returns true for a status that asks the client to try again.</summary>
    public static bool IsTransient(int status) => status is 408 or 429 or >= 500;

    /// <summary>Claims the key, after any other attempt has ended.</summary>
    /// <returns>null if the endpoint must run; otherwise, the response to send.</returns>
    public async Task<IResult?> TakeAsync(CancellationToken cancellationToken)
    {
        var startedAt = clock.GetTimestamp();
        var stored = await TryTakeAsync(expectsNewKey: true).ConfigureAwait(false);
        for (var pause = 5; !_mayBeHeld; pause = Math.Min(2 * pause, MaxPauseMilliseconds))
        {
            if (await FindResponseAsync(stored, cancellationToken).ConfigureAwait(false) is { } response)
            {
                return response;
            }

            if (clock.GetElapsedTime(startedAt) >= options.WaitTimeout)
            {
                return IdempotencyProblems.InUse;
            }

            await Task.Delay(pause, cancellationToken).ConfigureAwait(false);
            stored = await TryTakeAsync(expectsNewKey: false).ConfigureAwait(false);
        }

        _timer = Background.Start(() => clock.CreateTimer(_ => Renew(), state: null, s_renewInterval, s_renewInterval));
        return null;
    }

    /// <summary>
    /// Makes the final commit. Returns the response to send, which is another attempt's response if that attempt committed
    /// first.
    /// </summary>
    public async Task<IResult> CommitAsync(
        UnitOfWork work,
        Func<Transaction, Task<StoredResponse>> function,
        RedisTransactionOptions? transaction,
        CancellationToken cancellationToken)
    {
        StoredRequest? stored = null;
        transaction ??= new() { Durability = requested };
        var own = await store.RunFinalAsync(work, RunAsync, transaction, cancellationToken).ConfigureAwait(false);
        if (own is not null)
        {
            _mayBeHeld = false;
            return own;
        }

        return await FindResponseAsync(stored, cancellationToken).ConfigureAwait(false) ?? IdempotencyProblems.Interrupted;

        async Task<StoredResponse?> RunAsync(Transaction tx)
        {
            foreach (var write in _claimWrites)
            {
                tx.Assume(write.Address, write.Stored);
            }

            var responding = function(tx);
            var failure = await TransactionFunction.TryRunAsync(() => responding).ConfigureAwait(false);

            // If the key is missing, a duplicate may have been refused in the meantime. That refusal must stay true.
            stored = await ReadAsync(tx).ConfigureAwait(false);
            var mayCommitInSql = _ownStore != KeyStores.Redis || stored?.Store != KeyStores.Redis;
            var isOvertaken = mayCommitInSql && !await IsHeldAsync(tx).ConfigureAwait(false);
            if (stored?.Id != RequestId || stored.Response is not null || isOvertaken)
            {
                tx.DiscardChanges();
                return null;
            }

            failure?.Throw();
            var response = await responding.ConfigureAwait(false);
            var isHeld = await IsHeldAsync(tx).ConfigureAwait(false);
            Store(tx, response, isHeld);
            return response;
        }
    }

    /// <summary>Makes the release store a copy of a request that has ended in SQL.</summary>
    public void Adopt(StoredRequest ended, TimeSpan timeToLive)
    {
        if (timeToLive > TimeSpan.Zero)
        {
            _endedInSql = (ended, timeToLive);
        }
    }

    /// <summary>Asks Redis whether this attempt still holds the claim.</summary>
    public Task<bool> IsHeldAsync() => store.RunSystemAsync<bool>(IsHeldAsync, s_withoutReplicas, CancellationToken.None);

    /// <summary>Does the same as <see cref="IsHeldAsync()"/>, and waits until a failover can no longer lose the claim.</summary>
    public Task<bool> IsHeldDurablyAsync() => store.RunSystemAsync<bool>(IsHeldAsync, options: null, CancellationToken.None);

    /// <summary>Returns true if a stored request has used the key for other content.</summary>
    public bool IsOtherRequest(StoredRequest? stored)
    {
        if (stored is null)
        {
            return false;
        }

        var isOtherHost = !options.IgnoreHost && stored.Host != _request.Host;
        return isOtherHost || stored.Fingerprint != _request.Fingerprint;
    }

    /// <summary>Releases the claim, unless the final commit has done so. If this fails, the claim expires.</summary>
    public async ValueTask DisposeAsync()
    {
        _timer?.Dispose();
        if (_mayBeHeld)
        {
            Task releasing = _endedInSql is { } ended ? CopyAsync(ended.Request, ended.TimeToLive) : ChangeIfHeldAsync(Release);
            await releasing.WaitAsync(s_releaseTimeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    // A client that disconnects must not interrupt this method, because its claim could then be written after the release.
    private async Task<StoredRequest?> TryTakeAsync(bool expectsNewKey)
    {
        try
        {
            return await store.RunSystemAsync(RunAsync, s_withoutReplicas, default).ConfigureAwait(false);
        }
        catch (TransactionRejectedException) when (expectsNewKey)
        {
            // A Redis that is out of memory rejects the claim, but can still replay a response.
            return await TryTakeAsync(expectsNewKey: false).ConfigureAwait(false);
        }

        async Task<StoredRequest?> RunAsync(Transaction tx)
        {
            if (expectsNewKey)
            {
                tx.Assume(key, StoredValue.Missing);
                tx.Assume(_claimKey, StoredValue.Missing);
            }

            var stored = await ReadAsync(tx).ConfigureAwait(false);
            var claim = await tx.ReadAsync(_claimKey).ConfigureAwait(false);
            _mayBeHeld = !owner.MustWaitFor(claim) && stored?.Response is null && !IsOtherRequest(stored);
            if (_mayBeHeld)
            {
                IsFirstAttempt = stored is null;
                _request = stored is null ? _newRequest : stored with { Store = KeyStores.Combine(stored.Store, _ownStore) };
                tx.Write(key, _request.ToJson(), options.RetentionPeriod);
                tx.Write(_claimKey, owner.Value, s_timeToLive);
                _claimWrites = [.. tx.Commit.Writes.Values];
            }

            return stored;
        }
    }

    private Task<StoredRequest?> ReadAsync(Transaction tx)
    {
        tx.Use(key);
        tx.Prefetch(_claimKey);
        return StoredRequest.ReadAsync(tx, key);
    }

    private async Task<bool> IsHeldAsync(Transaction tx)
    {
        tx.Use(key);
        var claim = await tx.ReadAsync(_claimKey).ConfigureAwait(false);
        return claim?.Span.SequenceEqual(owner.Value) == true;
    }

    /// <summary>Stores a request that has ended in SQL. It replaces the claim, which may be that of a request with other content.</summary>
    private Task<bool> CopyAsync(StoredRequest ended, TimeSpan timeToLive)
    {
        return store.RunSystemAsync(RunAsync, s_withoutReplicas, CancellationToken.None).Observed();

        async Task<bool> RunAsync(Transaction tx)
        {
            var stored = await ReadAsync(tx).ConfigureAwait(false);
            if (stored?.Response is not null)
            {
                return false;
            }

            tx.Write(key, ended.ToJson(), timeToLive);
            tx.Write(_claimKey, value: null, timeToLive: null);
            return true;
        }
    }

    /// <summary>
    /// Returns an earlier request's response once it is durable, or an error if the key was reused for other content;
    /// otherwise, null.
    /// </summary>
    private async Task<IResult?> FindResponseAsync(StoredRequest? stored, CancellationToken cancellationToken)
    {
        if (IsOtherRequest(stored))
        {
            return IdempotencyProblems.Reused;
        }

        if (stored?.Response is not { } seen)
        {
            return null;
        }

        // The first commit may not be durable yet. This transaction only reads, but waits for the same servers.
        var transaction = new RedisTransactionOptions { Durability = seen.Durability };
        var durable = await store.RunSystemAsync(ReadAsync, transaction, cancellationToken).ConfigureAwait(false);
        if (requested is not null && requested != seen.Durability)
        {
            durable = await store.RunSystemAsync(ReadAsync, new() { Durability = requested }, cancellationToken).ConfigureAwait(false);
        }

        if (IsOtherRequest(durable) || durable?.Response is not { } response)
        {
            return null;
        }

        return response with { IsReplayed = true };
    }

    /// <summary>Stores a response for as long as docs/guides/requests.md promises.</summary>
    private void Store(Transaction tx, StoredResponse response, bool isHeld)
    {
        tx.Commit.IsMainChange = tx.HasChanges;
        var isRefusal = response.Status >= 400 && !tx.HasChanges;
        var isInvalid = response.Status is 400 or 401 or 403 or 413 or 415;
        var mayRunAgain = IsTransient(response.Status) || (isInvalid && isHeld && MayFreeKey);
        if (isRefusal && mayRunAgain)
        {
            if (isHeld)
            {
                Release(tx);
            }

            return;
        }

        var isOnlyAttempt = isHeld && IsFirstAttempt;
        var shortPeriod = isRefusal && isOnlyAttempt ? options.ErrorRetentionPeriod : null;
        var ended = _request.EndWith(response);
        tx.Write(key, ended.ToJson(), shortPeriod ?? options.RetentionPeriod);

        // Also deletes the claim of another attempt, whose release could otherwise delete the response.
        tx.Write(_claimKey, value: null, timeToLive: null);
    }

    /// <summary>Lets the next attempt start. If the key is freed too, the client may also correct its request.</summary>
    private void Release(Transaction tx)
    {
        tx.Write(_claimKey, value: null, timeToLive: null);
        if (MayFreeKey)
        {
            tx.Write(key, value: null, timeToLive: null);
        }
    }

    private void Renew()
    {
        if (_mayBeHeld && _renewal.IsCompleted)
        {
            _renewal = ChangeIfHeldAsync(tx => tx.Expire(_claimKey, s_timeToLive));
        }
    }

    private Task<bool> ChangeIfHeldAsync(Action<Transaction> change)
    {
        return store.RunSystemAsync(RunAsync, s_withoutReplicas, CancellationToken.None).Observed();

        async Task<bool> RunAsync(Transaction tx)
        {
            var isHeld = await IsHeldAsync(tx).ConfigureAwait(false);
            if (isHeld)
            {
                change(tx);
            }

            return isHeld;
        }
    }
}
