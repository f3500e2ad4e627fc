using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Timeouts;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Primitives;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Runs an endpoint, and ends the request with one commit: the endpoint's own, or one that stores its response.</summary>
/// <param name="context">The context of the request.</param>
/// <param name="store">The store.</param>
/// <param name="work">The writes of all attempts.</param>
/// <param name="claim">The claim on the key; null if the request has no key, so that no response is stored.</param>
/// <param name="options">The endpoint's options.</param>
/// <param name="logger">The logger.</param>
internal sealed class RequestAttempt(
    HttpContext context, IRedisStore store, RequestWork work, KeyClaim? claim, IdempotencyOptions options, ILogger logger)
{
    // A client that gives up usually repeats its request, so the endpoint gets this time to finish.
    private static readonly TimeSpan s_gracePeriod = TimeSpan.FromSeconds(30);

    private readonly Dictionary<string, StringValues> _inherited = context.Response.Headers.ToDictionary(StringComparer.OrdinalIgnoreCase);
    private volatile StoredResponse? _final;
    private volatile bool _mayHaveChanges;
    private volatile bool _isPassingThrough;
    private volatile bool _mustKeepId;

    /// <summary>Gets the function that returns the response if another request claims the key first.</summary>
    public Func<IdempotencyClaim, Task<IResult>>? AnswerDuplicateAsync { get; init; }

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
            // The earlier commit may have failed to reach its durability. This one changes nothing, but waits for the same servers.
            await work.FinishAsync(_ => Task.FromResult(response.ToBytes()), new() { Durability = durability }, context.RequestAborted)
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
            logger.LogError(e, "The endpoint failed after its final commit. The client gets the response of that commit.");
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
            logger.LogWarning("Could not store a response, so a repeated request runs the endpoint again: {Reason}", e.Message);
            return response;
        }
    }

    public Task<bool> OnceAsync(
        string name, Func<IRedisTransaction, Task> function, TransactionOptions? transaction, CancellationToken cancellationToken)
    {
        if (options.IsOneTransaction)
        {
            throw new InvalidOperationException($"Nothing was written. {work.Remedy}");
        }
        _mayHaveChanges = true;
        return work.OnceAsync(name, function, transaction, cancellationToken);
    }

    public Task<StoredResponse> CommitAsync<T>(
        Func<IRedisTransaction, Task<T>> function, TransactionOptions? transaction, CancellationToken cancellationToken)
        => work.Writes.RunFinalAsync(() => RenderAndCommitAsync(function, transaction, cancellationToken));

    private async Task<StoredResponse> RenderAndCommitAsync<T>(
        Func<IRedisTransaction, Task<T>> function, TransactionOptions? transaction, CancellationToken cancellationToken)
    {
        using var rendering = new CancellationTokenSource();
        var renderingEnded = rendering.Token;
        StoredResponse? response = null;
        try
        {
            if (claim is null)
            {
                UnitOfWork.Suppress();
                return _final = await store.TransactAsync(RenderAsync, transaction, cancellationToken).ConfigureAwait(false);
            }
            var earlier = await StoreAsync(RunAsync, transaction, cancellationToken).ConfigureAwait(false);
            return _final = earlier ?? response!;
        }
        catch (NoChangesException)
        {
            return _final = await EndAsync(response!).ConfigureAwait(false);
        }
        finally
        {
            // After a timeout, a result could otherwise go on reading from an endless source.
            await rendering.CancelAsync().ConfigureAwait(false);
        }

        async Task<StoredResponse> RenderAsync(IRedisTransaction tx)
        {
            var result = await function(tx).ConfigureAwait(false);
            return await ResultRenderer.RenderAsync(result, context, _inherited, renderingEnded).ConfigureAwait(false);
        }

        async Task<byte[]> RunAsync(IRedisTransaction tx)
        {
            response = await RenderAsync(tx).ConfigureAwait(false) with { Durability = transaction?.Durability };
            if (!((Transaction)tx).HasChanges && !IsKeptInFull(response.Status))
            {
                throw new NoChangesException();
            }
            _mayHaveChanges = true;
            return response.ToBytes();
        }
    }

    private bool FreesKey(int status) => !_mustKeepId && status is 400 or 401 or 403 or 413 or 415;

    private static bool IsTransient(int status) => status is 408 or 429 or >= 500;

    private bool IsBrief(int status) => status >= 400 && options.ErrorRetentionPeriod is not null;

    private bool IsKeptInFull(int status) => !FreesKey(status) && !IsTransient(status) && !IsBrief(status);

    private async Task<StoredResponse> RecordAsync(RequestDelegate endpoint)
    {
        var clientLeft = context.RequestAborted;
        var timeout = context.Features.Get<IHttpRequestTimeoutFeature>()?.RequestTimeoutToken ?? default;
        using var aborted = CancellationTokenSource.CreateLinkedTokenSource(timeout);
        using var recorder = new ResponseRecorder(context, async () =>
        {
            await EndWithoutResponseAsync().ConfigureAwait(false);
            _isPassingThrough = true;
            clientLeft.ThrowIfCancellationRequested();
        });
        using var registration = clientLeft.Register(() => aborted.CancelAfter(_isPassingThrough ? TimeSpan.Zero : s_gracePeriod));
        context.RequestAborted = aborted.Token;
        try
        {
            var body = await recorder.RecordAsync(_ => work.Writes.RunAsync(() => endpoint(context))).ConfigureAwait(false);
            if (!_isPassingThrough)
            {
                // After a cancellation, the body may be incomplete.
                aborted.Token.ThrowIfCancellationRequested();
                StoredResponse.ThrowIfInvalid(context.Response, body);
            }
            return StoredResponse.Of(context.Response, _inherited, body);
        }
        finally
        {
            context.RequestAborted = clientLeft;
        }
    }

    /// <summary>Ends the request before a response that cannot be stored begins, so that a repetition does not run the endpoint.</summary>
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
        throw new InvalidOperationException("The request has already ended with a final commit, so it cannot send another response.");
    }

    /// <summary>Ends the request without changes. Returns the response of another attempt if that one has ended it first.</summary>
    private async Task<StoredResponse> EndAsync(StoredResponse response)
    {
        if (claim is null || IsTransient(response.Status) || await TryEndWithoutChangesAsync(response).ConfigureAwait(false))
        {
            return response;
        }
        var earlier = await StoreAsync(_ => Task.FromResult(response.ToBytes()), null, default).ConfigureAwait(false);
        return earlier ?? response;
    }

    /// <summary>Frees the key if nothing has changed. Returns the response of a duplicate that has committed first, or null.</summary>
    private async Task<StoredResponse?> EndAfterExceptionAsync()
    {
        // Middleware may turn the exception into a validation error, which the client then corrects.
        var hasEnded = await TryEndWithoutChangesAsync(new(StatusCodes.Status400BadRequest, [], [])).ConfigureAwait(false);
        if (hasEnded || claim is null || _mayHaveChanges || !options.IsOneTransaction)
        {
            return null;
        }
        try
        {
            // Without a lock, the endpoint may have failed only because it saw the changes of a duplicate.
            return await StoreAsync(_ => throw new NoChangesException(), null, default).ConfigureAwait(false);
        }
        catch (NoChangesException)
        {
            return null;
        }
    }

    /// <summary>Makes the final commit. Returns null after success, or the response to send if another request was first.</summary>
    private async Task<StoredResponse?> StoreAsync(
        Func<IRedisTransaction, Task<byte[]>> function, TransactionOptions? transaction, CancellationToken cancellationToken)
    {
        try
        {
            var isApplied = await work.FinishAsync(RunAsync, transaction, cancellationToken).ConfigureAwait(false);
            return isApplied ? null : await GetCommitAsync().ConfigureAwait(false);
        }
        catch (KeyClaim.KeyTakenException e)
        {
            var answer = await AnswerDuplicateAsync!(e.Claim).ConfigureAwait(false);
            return answer as StoredResponse ?? await ResultRenderer.RenderAsync(answer, context, _inherited, default).ConfigureAwait(false);
        }

        Task<byte[]> RunAsync(IRedisTransaction tx) => claim!.RunFinalCommitAsync(tx, function, options.RetentionPeriod);
    }

    /// <summary>Frees the key of a refused request, at once or after a period, if no attempt has changed anything or still can.</summary>
    private async Task<bool> TryEndWithoutChangesAsync(StoredResponse response)
    {
        if (claim is null || _mayHaveChanges || IsKeptInFull(response.Status))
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

    private async Task<StoredResponse> GetCommitAsync() => await FindCommitAsync().ConfigureAwait(false) ?? StoredResponse.Gone;

    private async Task<StoredResponse?> FindCommitAsync()
    {
        var stored = await work.FindCommitAsync(default).ConfigureAwait(false);
        return stored is null ? null : Replay(StoredResponse.FromBytes(stored));
    }

    private StoredResponse Replay(StoredResponse response)
    {
        context.Response.Headers["Idempotent-Replayed"] = "true";
        return response;
    }

    /// <summary>Leaves a final commit without a mark. The commit still checks what the function has read.</summary>
    private sealed class NoChangesException : Exception;
}
