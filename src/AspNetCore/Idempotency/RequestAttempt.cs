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
/// <param name="partition">The partition of the final commit.</param>
/// <param name="claim">The claim on the key; null if the request has no key, so that no response is stored.</param>
/// <param name="logger">The logger.</param>
internal sealed class RequestAttempt(
    HttpContext context,
    RedisStore store,
    string partition,
    KeyClaim? claim,
    ILogger logger) : UnitOfWork(RemedyForWrite)
{
    private const string RemedyForWrite = "A request can be repeated, so it ends with one commit: "
        + "IIdempotentRequest.CommitAsync. Move this write there, or set IsRepeatable in its options if it may happen "
        + "in each attempt.";

    private const string RemedyForPartition = "A request's final commit is in the partition of its idempotency key. "
        + "Set IdempotencyOptions.Partitions to those of the records. Unless their id is IIdempotentRequest.Id, set "
        + "PartitionKey too.";

    // A client that gives up usually repeats its request, so the endpoint gets this time to finish.
    private static readonly TimeSpan s_gracePeriod = TimeSpan.FromSeconds(30);

    private readonly Dictionary<string, StringValues> _inheritedHeaders =
        context.Response.Headers.ToDictionary(StringComparer.OrdinalIgnoreCase);

    private volatile IResult? _final;
    private volatile bool _isPassingThrough;

    /// <summary>Runs the endpoint, and returns the response that has yet to be sent.</summary>
    public async Task<IResult> RespondAsync(RequestDelegate endpoint)
    {
        Enter();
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
        catch
        {
            claim?.HasThrown = true;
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

        ThrowIfSuccessHidesFailure(response.Status);
        try
        {
            return await StoreAsync(response).ConfigureAwait(false);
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

    public Task<IResult> CommitAsync<T>(
        Func<IRedisTransaction, Task<T>> function,
        TransactionOptions? transaction,
        CancellationToken cancellationToken)
    {
        return RunFinalCommitAsync(() => RenderAndCommitAsync(function, transaction, cancellationToken));
    }

    private async Task<IResult> RenderAndCommitAsync<T>(
        Func<IRedisTransaction, Task<T>> function,
        TransactionOptions? transaction,
        CancellationToken cancellationToken)
    {
        TransactionFunction.Validate(function);
        using var rendering = new CancellationTokenSource();
        var renderingEnded = rendering.Token;
        try
        {
            _final = claim is null
                ? await store.TransactAsync(this, RenderAsync, transaction, cancellationToken).ConfigureAwait(false)
                : await claim.CommitAsync(this, RenderAsync, transaction, cancellationToken).ConfigureAwait(false);
            return _final;
        }
        finally
        {
            // After a timeout, a result could otherwise go on reading from an endless source.
            await rendering.CancelAsync().ConfigureAwait(false);
        }

        async Task<StoredResponse> RenderAsync(Transaction tx)
        {
            tx.Use(partition, RemedyForPartition);
            var result = await function(tx).ConfigureAwait(false);
            var response = await ResultRenderer
                .RenderAsync(result, context, _inheritedHeaders, renderingEnded)
                .ConfigureAwait(false);
            return response with { Durability = transaction?.Durability };
        }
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

        Task RunEndpointAsync(HttpContext _) => RunAsync(() => endpoint(context));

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
        await EndAsync().ConfigureAwait(false);
        if (_final is null)
        {
            ThrowIfSuccessHidesFailure(context.Response.StatusCode);
            var gone = StoredResponse.Gone with { Status = context.Response.StatusCode };
            var ending = await StoreAsync(gone).ConfigureAwait(false);
            if (ReferenceEquals(ending, gone))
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
    private Task<IResult> StoreAsync(StoredResponse response)
    {
        if (claim is null || KeyClaim.IsTransient(response.Status))
        {
            return Task.FromResult<IResult>(response);
        }

        return claim.CommitAsync(this, _ => Task.FromResult(response), transaction: null, CancellationToken.None);
    }

    /// <summary>Throws the exception of a failed final commit if the endpoint has caught it and reports success.</summary>
    private void ThrowIfSuccessHidesFailure(int status)
    {
        if (status < 400)
        {
            CommitFailure?.Throw();
        }
    }
}
