using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Timeouts;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Primitives;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>
/// Runs an endpoint, and ends the request with one commit: the endpoint's own, or one that stores its response.
/// </summary>
/// <param name="context">The context of the request.</param>
/// <param name="store">The store.</param>
/// <param name="work">The writes of all attempts.</param>
/// <param name="claim">The claim on the key; null if the request has no key, so that no response is stored.</param>
/// <param name="options">The endpoint's options.</param>
/// <param name="logger">The logger.</param>
internal sealed class RequestAttempt(
    HttpContext context,
    IRedisStore store,
    RequestWork work,
    KeyClaim? claim,
    IdempotencyOptions options,
    ILogger logger)
{
    // A client that gives up usually repeats its request, so the endpoint gets this time to finish.
    private static readonly TimeSpan s_gracePeriod = TimeSpan.FromSeconds(30);

    private readonly Dictionary<string, StringValues> _inheritedHeaders =
        context.Response.Headers.ToDictionary(StringComparer.OrdinalIgnoreCase);

    private volatile StoredResponse? _final;
    private volatile bool _mayHaveChanges;
    private volatile bool _isPassingThrough;
    private volatile bool _mustKeepId;

    /// <summary>Gets the function that returns the response if another request claims the key first.</summary>
    public Func<IdempotencyClaim, Task<IResult>>? RespondToDuplicateAsync { get; init; }

    /// <summary>Keeps the key after an invalid request, because another system may know the request's id.</summary>
    public void KeepId() => _mustKeepId = !options.IsOneTransaction;

    /// <summary>Returns the final response of an earlier attempt; null if there is none.</summary>
    public async Task<IResult?> FindEarlierResponseAsync()
    {
        if (claim!.IsFirstAttempt)
        {
            return null;
        }

        if (claim.Stored.Refusal is { } refusal)
        {
            return Replay(refusal);
        }

        var response = await FindCommitAsync().ConfigureAwait(false);
        if (response?.Durability is { } durability)
        {
            // The earlier commit may have failed to reach its durability. This one changes nothing, but waits for the
            // same servers.
            var transaction = new TransactionOptions { Durability = durability };
            await work
                .FinishAsync(_ => Task.FromResult(response.ToBytes()), transaction, context.RequestAborted)
                .ConfigureAwait(false);
        }

        return response;
    }

    /// <summary>Runs the endpoint, and returns the response that has yet to be sent.</summary>
    public async Task<IResult> RunAsync(RequestDelegate endpoint)
    {
        work.Enter();
        StoredResponse response;
        try
        {
            response = await RecordAsync(endpoint).ConfigureAwait(false);
        }
        catch (Exception e) when (_final is not null)
        {
            logger.LogError(
                e,
                "The endpoint failed after its final commit. The client gets the response of that commit.");
            return _final;
        }
        catch (Exception e) when (!_isPassingThrough && !_mustKeepId && !e.IsRedisError())
        {
            if (await EndAfterExceptionAsync().ConfigureAwait(false) is { } earlier)
            {
                return earlier;
            }

            throw;
        }

        if (_isPassingThrough)
        {
            return Results.Empty;
        }

        if (_final is not null)
        {
            return _final;
        }

        try
        {
            return await EndAsync(response).ConfigureAwait(false);
        }
        catch (Exception e) when (response.Status < 400 && e.IsRedisError())
        {
            // A refusal must be stored before it is sent. Otherwise, another attempt could still commit.
            logger.LogWarning(
                "Could not store a response, so a repeated request runs the endpoint again: {Reason}",
                e.Message);
            return response;
        }
    }

    public Task<bool> OnceAsync(
        string name,
        Func<IRedisTransaction, Task> function,
        TransactionOptions? transaction,
        CancellationToken cancellationToken)
    {
        if (options.IsOneTransaction)
        {
            throw new InvalidOperationException($"Nothing was written. {work.Remedy}");
        }

        _mayHaveChanges = true;
        return work.OnceAsync(name, function, transaction, cancellationToken);
    }

    public Task<StoredResponse> CommitAsync<T>(
        Func<IRedisTransaction, Task<T>> function,
        TransactionOptions? transaction,
        CancellationToken cancellationToken)
    {
        return work.Writes.RunFinalAsync(() => RenderAndCommitAsync(function, transaction, cancellationToken));
    }

    private async Task<StoredResponse> RenderAndCommitAsync<T>(
        Func<IRedisTransaction, Task<T>> function,
        TransactionOptions? transaction,
        CancellationToken cancellationToken)
    {
        using var rendering = new CancellationTokenSource();
        var renderingEnded = rendering.Token;
        StoredResponse? response = null;
        try
        {
            if (claim is null)
            {
                UnitOfWork.Suppress();
                _final = await store.TransactAsync(RenderAsync, transaction, cancellationToken).ConfigureAwait(false);
                return _final;
            }

            var earlier = await StoreAsync(RunAsync, transaction, cancellationToken).ConfigureAwait(false);
            _final = earlier ?? response!;
            return _final;
        }
        catch (NoChangesException)
        {
            _final = await EndAsync(response!).ConfigureAwait(false);
            return _final;
        }
        finally
        {
            // After a timeout, a result could otherwise go on reading from an endless source.
            await rendering.CancelAsync().ConfigureAwait(false);
        }

        async Task<StoredResponse> RenderAsync(IRedisTransaction tx)
        {
            var result = await function(tx).ConfigureAwait(false);
            return await ResultRenderer
                .RenderAsync(result, context, _inheritedHeaders, renderingEnded)
                .ConfigureAwait(false);
        }

        async Task<byte[]> RunAsync(IRedisTransaction tx)
        {
            var rendered = await RenderAsync(tx).ConfigureAwait(false);
            response = rendered with { Durability = transaction?.Durability };
            if (!((Transaction)tx).HasChanges && !HasFullRetention(response.Status))
            {
                throw new NoChangesException();
            }

            _mayHaveChanges = true;
            return response.ToBytes();
        }
    }

    private static bool IsTransient(int status) => status is 408 or 429 or >= 500;

    private bool FreesKey(int status) => !_mustKeepId && status is 400 or 401 or 403 or 413 or 415;

    /// <summary>Returns whether a response with this status is stored for the whole retention period.</summary>
    private bool HasFullRetention(int status)
    {
        if (FreesKey(status) || IsTransient(status))
        {
            return false;
        }

        return status < 400 || options.ErrorRetentionPeriod is null;
    }

    private async Task<StoredResponse> RecordAsync(RequestDelegate endpoint)
    {
        var clientLeft = context.RequestAborted;
        var timeout = context.Features.Get<IHttpRequestTimeoutFeature>()?.RequestTimeoutToken ?? default;
        using var aborted = CancellationTokenSource.CreateLinkedTokenSource(timeout);
        using var recorder = new ResponseRecorder(context, StartPassingThroughAsync);
        using var registration = clientLeft.Register(AbortEndpoint);
        context.RequestAborted = aborted.Token;
        try
        {
            var body = await recorder.RecordAsync(RunEndpointAsync).ConfigureAwait(false);
            if (!_isPassingThrough)
            {
                // After a cancellation, the body may be incomplete.
                aborted.Token.ThrowIfCancellationRequested();
                StoredResponse.ThrowIfInvalid(context.Response, body);
            }

            return StoredResponse.Of(context.Response, _inheritedHeaders, body);
        }
        finally
        {
            context.RequestAborted = clientLeft;
        }

        Task RunEndpointAsync(HttpContext _) => work.Writes.RunAsync(() => endpoint(context));

        void AbortEndpoint()
        {
            var delay = _isPassingThrough ? TimeSpan.Zero : s_gracePeriod;
            aborted.CancelAfter(delay);
        }

        async Task StartPassingThroughAsync()
        {
            await EndWithoutResponseAsync().ConfigureAwait(false);
            _isPassingThrough = true;
            clientLeft.ThrowIfCancellationRequested();
        }
    }

    /// <summary>
    /// Ends the request before a response that cannot be stored begins, so that a repetition does not run the endpoint.
    /// </summary>
    private async Task EndWithoutResponseAsync()
    {
        await work.Writes.EndAsync().ConfigureAwait(false);
        if (_final is null)
        {
            var gone = StoredResponse.Gone with { Status = context.Response.StatusCode };
            var ending = await EndAsync(gone).ConfigureAwait(false);
            if (ending == gone)
            {
                return;
            }

            _final = ending;
        }

        throw new InvalidOperationException(
            "The request has already ended with a final commit, so it cannot send another response.");
    }

    /// <summary>
    /// Ends the request without changes. Returns the response of another attempt if that one has ended it first.
    /// </summary>
    private async Task<StoredResponse> EndAsync(StoredResponse response)
    {
        if (claim is null || IsTransient(response.Status))
        {
            return response;
        }

        if (await TryEndWithoutChangesAsync(response).ConfigureAwait(false))
        {
            return response;
        }

        var earlier = await StoreAsync(_ => Task.FromResult(response.ToBytes())).ConfigureAwait(false);
        return earlier ?? response;
    }

    /// <summary>
    /// Frees the idempotency key after the endpoint has thrown, unless the request may have changed data.
    /// </summary>
    /// <returns>The response to send if another request with this key was first; otherwise, null.</returns>
    private async Task<StoredResponse?> EndAfterExceptionAsync()
    {
        // Middleware may answer the exception with 400. The client must then be able to send a corrected request with
        // the same key.
        var badRequest = new StoredResponse(StatusCodes.Status400BadRequest, Headers: [], Body: []);
        var hasEnded = await TryEndWithoutChangesAsync(badRequest).ConfigureAwait(false);
        if (hasEnded || claim is null || _mayHaveChanges || !options.IsOneTransaction)
        {
            return null;
        }

        try
        {
            // Without a lock, the endpoint may have failed only because it saw the changes of a duplicate.
            return await StoreAsync(_ => throw new NoChangesException()).ConfigureAwait(false);
        }
        catch (NoChangesException)
        {
            return null;
        }
    }

    /// <summary>
    /// Makes the final commit. Returns null after success, or the response to send if another request was first.
    /// </summary>
    private async Task<StoredResponse?> StoreAsync(
        Func<IRedisTransaction, Task<byte[]>> function,
        TransactionOptions? transaction = null,
        CancellationToken cancellationToken = default)
    {
        try
        {
            var isApplied = await work.FinishAsync(RunAsync, transaction, cancellationToken).ConfigureAwait(false);
            if (isApplied)
            {
                return null;
            }

            return await FindCommitAsync().ConfigureAwait(false) ?? StoredResponse.Gone;
        }
        catch (KeyClaim.KeyTakenException e)
        {
            var result = await RespondToDuplicateAsync!(e.Claim).ConfigureAwait(false);
            if (result is StoredResponse stored)
            {
                return stored;
            }

            return await ResultRenderer
                .RenderAsync(result, context, _inheritedHeaders, CancellationToken.None)
                .ConfigureAwait(false);
        }

        Task<byte[]> RunAsync(IRedisTransaction tx)
        {
            return claim!.RunFinalCommitAsync(tx, function, options.RetentionPeriod);
        }
    }

    /// <summary>
    /// Frees the key of a refused request, at once or after a period, if no attempt has changed anything or still can.
    /// </summary>
    private async Task<bool> TryEndWithoutChangesAsync(StoredResponse response)
    {
        if (claim is null || _mayHaveChanges || HasFullRetention(response.Status))
        {
            return false;
        }

        var ending = FreesKey(response.Status)
            ? claim.TryFreeAsync()
            : claim.TryRefuseAsync(response, options.ErrorRetentionPeriod!.Value);
        var hasEnded = await ending.ConfigureAwait(false);
        if (hasEnded && work.MayHaveMarks)
        {
            await work.Marks.ReleaseAsync(TimeSpan.Zero, default).ConfigureAwait(false);
        }

        return hasEnded;
    }

    private async Task<StoredResponse?> FindCommitAsync()
    {
        var stored = await work.FindCommitAsync(default).ConfigureAwait(false);
        if (stored is null)
        {
            return null;
        }

        return Replay(StoredResponse.FromBytes(stored));
    }

    private StoredResponse Replay(StoredResponse response)
    {
        context.Response.Headers["Idempotent-Replayed"] = "true";
        return response;
    }

    /// <summary>Leaves a final commit without a mark. The commit still checks what the function has read.</summary>
    private sealed class NoChangesException : Exception;
}
