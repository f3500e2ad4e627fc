using System.Data;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Timeouts;
using Microsoft.Extensions.DependencyInjection;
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
/// <param name="sql">The key's entry in SQL, which uses no database if the endpoint commits in Redis.</param>
/// <param name="logger">The logger.</param>
internal sealed class RequestAttempt(
    HttpContext context,
    RedisStore store,
    string partition,
    KeyClaim? claim,
    SqlKey sql,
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

    // Middleware has set these headers, and sets them again for a repeated request.
    private readonly Dictionary<string, StringValues> _inheritedHeaders =
        context.Response.Headers.ToDictionary(StringComparer.OrdinalIgnoreCase);

    private volatile IResult? _final;

    public override bool HandlesStoredData => false;

    public bool HasFinalResponse => _final is not null;

    /// <summary>Runs the endpoint, and returns the response that has yet to be sent.</summary>
    public async Task<IResult> RespondAsync(RequestDelegate endpoint)
    {
        try
        {
            if (await sql.FindResponseAsync().ConfigureAwait(false) is { } committed)
            {
                return committed;
            }

            return await RunAndStoreAsync(endpoint).ConfigureAwait(false);
        }
        catch (Exception e) when (e is InboxUnavailableException || (e is RetryLaterException && e == CommitFailure?.SourceException))
        {
            logger.LogWarning(e, "The request could not finish in SQL, so its client must repeat it.");
            return IdempotencyProblems.Interrupted;
        }
    }

    public Task<IResult> CommitAsync<T>(
        Func<IRedisTransaction, Task<T>> function,
        RedisTransactionOptions? transaction,
        CancellationToken cancellationToken)
    {
        return RunFinalCommitAsync(() => RenderAndCommitAsync(function, transaction, cancellationToken));
    }

    public Task<IResult> CommitAsync<T>(object database, Func<Task<T>> function, IsolationLevel? level, CancellationToken cancellationToken)
    {
        return RunFinalCommitAsync(() => CommitInSqlAsync(database, function, level, cancellationToken));
    }

    private async Task<IResult> RunAndStoreAsync(RequestDelegate endpoint)
    {
        Enter();
        StoredResponse response;
        try
        {
            response = await RecordAsync(endpoint).ConfigureAwait(false);
        }
        catch (Exception e) when (_final is not null)
        {
            logger.Log(
                e is OperationCanceledException ? LogLevel.Warning : LogLevel.Error,
                e,
                "The endpoint failed after its final commit. The client gets the response of that commit.");
            return _final;
        }

        if (_final is not null)
        {
            return _final;
        }

        if (response.Status < 400)
        {
            // The endpoint may have caught the exception of its final commit.
            CommitFailure?.Throw();

            // Otherwise, a repeated request would get the stored success, and the event would stay unsaved.
            context.RequestServices.GetService<IWorkObserver>()?.ThrowIfEventsAreUnsaved(context.RequestServices);
        }

        if (claim is null || KeyClaim.IsTransient(response.Status))
        {
            return response;
        }

        try
        {
            // A refusal such as "sold out" may be the effect of an earlier attempt, or of one that is about to commit.
            if (await sql.CloseAsync().ConfigureAwait(false) is { } committed)
            {
                return committed;
            }

            return await claim
                .CommitAsync(this, _ => Task.FromResult(response), transaction: null, CancellationToken.None)
                .ConfigureAwait(false);
        }
        catch (Exception e) when (response.Status < 400 && (e.IsRedisError() || e is InboxUnavailableException))
        {
            // A refusal must be stored before it is sent. Otherwise, another attempt could still commit.
            logger.LogWarning(
                "Could not store a response, so a repeated request runs the endpoint again: {Reason}",
                e.Message);
            return response;
        }
    }

    private async Task<IResult> RenderAndCommitAsync<T>(
        Func<IRedisTransaction, Task<T>> function,
        RedisTransactionOptions? transaction,
        CancellationToken cancellationToken)
    {
        TransactionFunction.Validate(function);
        sql.Stores.RequireRedis();

        using var rendering = new CancellationTokenSource();
        var renderingEnded = rendering.Token;
        try
        {
            _final = claim is null
                ? await store.RunFinalAsync(this, RenderAsync, transaction, cancellationToken).ConfigureAwait(false)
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
            var response = await ResultRenderer.RenderAsync(result, context, renderingEnded).ConfigureAwait(false);
            return response.Without(_inheritedHeaders) with { Durability = transaction?.Durability };
        }
    }

    private async Task<IResult> CommitInSqlAsync<T>(
        object database,
        Func<Task<T>> function,
        IsolationLevel? level,
        CancellationToken cancellationToken)
    {
        TransactionFunction.Validate<T>(_ => function());
        _final = await sql.CommitAsync(database, level, ChangeAsync, RenderAsync, cancellationToken).ConfigureAwait(false);
        return _final;

        async Task<object?> ChangeAsync() => await function().ConfigureAwait(false);

        async Task<StoredResponse> RenderAsync(object? result)
        {
            var response = await ResultRenderer.RenderAsync(result, context, context.RequestAborted).ConfigureAwait(false);
            return response.Without(_inheritedHeaders);
        }
    }

    private async Task<StoredResponse> RecordAsync(RequestDelegate endpoint)
    {
        var timeout = context.Features.Get<IHttpRequestTimeoutFeature>()?.RequestTimeoutToken ?? default;
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(timeout);
        using var aborted = new CancellationTokenSource();
        using var forwarding = limit.Token.ForwardTo(aborted);
        using var registration = context.RequestAborted.Register(() => limit.CancelAfter(s_gracePeriod));
        var response = await new ResponseRecorder(context).RecordAsync(RunEndpointAsync, aborted.Token).ConfigureAwait(false);
        return response.Without(_inheritedHeaders);

        Task RunEndpointAsync() => RunAsync(() => endpoint(context));
    }
}
