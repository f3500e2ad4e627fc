using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Claims an idempotency key for one attempt of a request, and stores the response in the final commit.</summary>
/// <remarks>
/// The claim only makes duplicates wait, so it waits for no replica. The final commit does not depend on it: that commit
/// stores the response unless there is one already.
/// </remarks>
/// <param name="store">The store.</param>
/// <param name="keys">The Redis keys in the partition of the idempotency key.</param>
/// <param name="hash">The hash of the idempotency key and its caller.</param>
/// <param name="request">The id and the fingerprint of this request.</param>
/// <param name="options">The endpoint's options.</param>
/// <param name="clock">The clock.</param>
internal sealed class KeyClaim(
    RedisStore store,
    RequestKeys keys,
    string hash,
    StoredKey request,
    IdempotencyOptions options,
    TimeProvider clock) : IAsyncDisposable
{
    private const int MaxPauseMilliseconds = 200;

    // After a crash, the claim must expire before a repetition stops waiting, by default after 10 s.
    private static readonly TimeSpan s_timeToLive = TimeSpan.FromSeconds(7);
    private static readonly TimeSpan s_renewInterval = s_timeToLive / 4;
    private static readonly TimeSpan s_releaseTimeout = TimeSpan.FromSeconds(1);
    private static readonly TransactionOptions s_withoutReplicas = new() { Durability = Durability.Memory };

    private readonly string _key = keys.OfKey(hash);
    private readonly long _attempt = Random.Shared.NextInt64();
    private readonly long _startedAt = clock.GetTimestamp();
    private StoredKey _request = request;
    private Change.Write[] _claimWrites = [];
    private Task _renewal = Task.CompletedTask;
    private ITimer? _timer;
    private bool _mayBeHeld;
    private bool _isFirstAttempt;

    public string RequestId => _request.RequestId;

    /// <summary>Gets or sets a value indicating whether another system may know the id, so that the key must stay in use.</summary>
    public bool IsIdExposed { get; set; }

    /// <summary>Gets or sets a value indicating whether the endpoint has thrown, which middleware may answer with 400.</summary>
    public bool HasThrown { get; set; }

    private string RequestKey => keys.OfRequest(RequestId);

    /// <summary>Returns true for a status that asks the client to try again.</summary>
    public static bool IsTransient(int status) => status is 408 or 429 or >= 500;

    /// <summary>Claims the key, after any other attempt has ended.</summary>
    /// <returns>null if the endpoint must run; otherwise, the response to send.</returns>
    public async Task<IResult?> TakeAsync(CancellationToken cancellationToken)
    {
        var state = await TryTakeAsync(expectsNewKey: true).ConfigureAwait(false);
        for (var pause = 5; !_mayBeHeld; pause = Math.Min(2 * pause, MaxPauseMilliseconds))
        {
            if (await FindResponseAsync(state, cancellationToken).ConfigureAwait(false) is { } response)
            {
                return response;
            }

            if (clock.GetElapsedTime(_startedAt) >= options.WaitTimeout)
            {
                return IdempotencyProblems.InUse;
            }

            await Task.Delay(pause, cancellationToken).ConfigureAwait(false);
            state = await TryTakeAsync(expectsNewKey: false).ConfigureAwait(false);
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
        TransactionOptions? transaction,
        CancellationToken cancellationToken)
    {
        StoredResponse? own = null;
        var refusal = await store.TransactAsync(work, RunAsync, transaction, cancellationToken).ConfigureAwait(false);
        _mayBeHeld = false;
        if (refusal is null)
        {
            return own!;
        }

        return await FindResponseAsync(refusal, cancellationToken).ConfigureAwait(false) ?? IdempotencyProblems.InUse;

        async Task<KeyState?> RunAsync(Transaction tx)
        {
            foreach (var write in _claimWrites)
            {
                tx.Assume(write.Key, write.Stored);
            }

            var responding = function(tx);
            var failure = await TransactionFunction.TryRunAsync(() => responding).ConfigureAwait(false);
            var state = await ReadAsync(tx).ConfigureAwait(false);
            if (!MayCommit(state))
            {
                tx.DiscardChanges();
                return state;
            }

            failure?.Throw();
            own = await responding.ConfigureAwait(false);
            Store(tx, own, isHeld: state.Request?.Attempt == _attempt);
            return null;
        }
    }

    /// <summary>Releases the claim, unless the final commit has replaced it. If this fails, the claim expires.</summary>
    public async ValueTask DisposeAsync()
    {
        _timer?.Dispose();
        if (_mayBeHeld)
        {
            Task releasing = ChangeIfHeldAsync(tx => Release(tx, freesKey: HasThrown && _isFirstAttempt && !IsIdExposed));
            await releasing.WaitAsync(s_releaseTimeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    // A client that disconnects must not interrupt this method, because its claim could then be written after the release.
    private async Task<KeyState> TryTakeAsync(bool expectsNewKey)
    {
        try
        {
            return await store.TransactAsync(work: null, RunAsync, s_withoutReplicas, default).ConfigureAwait(false);
        }
        catch (TransactionRejectedException) when (expectsNewKey)
        {
            // A Redis that is out of memory rejects the claim, but can still replay a response.
            return await TryTakeAsync(expectsNewKey: false).ConfigureAwait(false);
        }

        async Task<KeyState> RunAsync(Transaction tx)
        {
            if (expectsNewKey)
            {
                tx.Assume(_key, StoredValue.Missing);
                tx.Assume(RequestKey, StoredValue.Missing);
            }

            var state = await ReadAsync(tx).ConfigureAwait(false);
            _mayBeHeld = state.Request is null && !HasOtherContent(state);
            if (_mayBeHeld)
            {
                _isFirstAttempt = state.Key is null;
                _request = state.Key ?? _request;
                IdempotencyJson.Write(tx, _key, _request, options.RetentionPeriod);
                IdempotencyJson.Write(tx, RequestKey, new StoredRequest(_attempt, Response: null), s_timeToLive);
                _claimWrites = [.. tx.Commit.Writes.Values];
            }

            return state;
        }
    }

    private async Task<KeyState> ReadAsync(Transaction tx)
    {
        tx.Prefetch(RequestKey);
        var key = await IdempotencyJson.ReadAsync<StoredKey>(tx, _key).ConfigureAwait(false);
        var requestKey = keys.OfRequest(key?.RequestId ?? RequestId);
        var stored = await IdempotencyJson.ReadAsync<StoredRequest>(tx, requestKey).ConfigureAwait(false);
        return new KeyState(key, stored);
    }

    private bool HasOtherContent(KeyState state) => state.Key is { } key && key.Fingerprint != _request.Fingerprint;

    /// <summary>
    /// Returns an earlier request's response once it is durable, or an error if the key was reused for other content;
    /// otherwise, null.
    /// </summary>
    private async Task<IResult?> FindResponseAsync(KeyState state, CancellationToken cancellationToken)
    {
        if (HasOtherContent(state))
        {
            return IdempotencyProblems.Reused;
        }

        if (state.Request?.Response is not { } seen)
        {
            return null;
        }

        // The first commit may not be durable yet. This transaction only reads, but waits for the same servers.
        var transaction = new TransactionOptions { Durability = seen.Durability };
        var durable = await store.TransactAsync(work: null, ReadAsync, transaction, cancellationToken).ConfigureAwait(false);
        if (HasOtherContent(durable) || durable.Request?.Response is not { } response)
        {
            return null;
        }

        return response with { IsReplayed = true };
    }

    private bool MayCommit(KeyState state)
    {
        if (state is { Key: null, Request: null })
        {
            // Either a failover has lost the claim, or this attempt has stalled until another one's response expired.
            return clock.GetElapsedTime(_startedAt) < (options.ErrorRetentionPeriod ?? options.RetentionPeriod);
        }

        var isSameRequest = state.Key is null || state.Key == _request;
        return isSameRequest && state.Request?.Response is null;
    }

    /// <summary>Stores a response for as long as docs/guides/requests.md promises.</summary>
    private void Store(Transaction tx, StoredResponse response, bool isHeld)
    {
        var isRefusal = response.Status >= 400 && !tx.HasChanges;
        if (isRefusal && IsTransient(response.Status))
        {
            if (isHeld)
            {
                Release(tx, freesKey: false);
            }

            return;
        }

        // If another attempt has started, only the stored refusal keeps it from committing.
        var mayForget = isRefusal && isHeld && _isFirstAttempt;
        var isInvalid = response.Status is 400 or 401 or 403 or 413 or 415;
        if (mayForget && isInvalid && !IsIdExposed)
        {
            Release(tx, freesKey: true);
            return;
        }

        var shortPeriod = mayForget ? options.ErrorRetentionPeriod : null;
        var period = shortPeriod ?? options.RetentionPeriod;
        IdempotencyJson.Write(tx, _key, _request, period);
        IdempotencyJson.Write(tx, RequestKey, new StoredRequest(Attempt: null, response), period);
    }

    /// <summary>Lets the next attempt start. If the key is freed too, the client may also correct its request.</summary>
    private void Release(Transaction tx, bool freesKey)
    {
        tx.Write(RequestKey, value: null, timeToLive: null);
        if (freesKey)
        {
            tx.Write(_key, value: null, timeToLive: null);
        }
    }

    private void Renew()
    {
        if (_mayBeHeld && _renewal.IsCompleted)
        {
            _renewal = ChangeIfHeldAsync(tx => tx.Expire(RequestKey, s_timeToLive));
        }
    }

    private Task<bool> ChangeIfHeldAsync(Action<Transaction> change)
    {
        return store.TransactAsync(work: null, RunAsync, s_withoutReplicas, CancellationToken.None).Observed();

        async Task<bool> RunAsync(Transaction tx)
        {
            var stored = await IdempotencyJson.ReadAsync<StoredRequest>(tx, RequestKey).ConfigureAwait(false);
            var isHeld = stored?.Attempt == _attempt;
            if (isHeld)
            {
                change(tx);
            }

            return isHeld;
        }
    }

    private sealed record KeyState(StoredKey? Key, StoredRequest? Request);
}
