using System.Security.Cryptography;
using System.Text;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Extensions;
using Microsoft.AspNetCore.Http.Timeouts;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Runs one request of an endpoint with <c>RequireIdempotencyKey</c>.</summary>
/// <remarks>
/// The first request claims the key with a new request id. Its transactions store their results under that id, in their own commits. A
/// repetition after a crash therefore resumes, even though the response was never stored.
/// </remarks>
internal sealed class IdempotentRequests(IRedisStore store, ILeaseProvider leases, ILogger<IdempotentRequests> logger) : IIdempotentRequests
{
    private const string Header = "Idempotency-Key";
    private const int MaxKeyLength = 255;
    private const int MaxResponseBytes = 1024 * 1024;

    // Spreads the keys over the shards of a cluster.
    private static readonly Partitions s_partitions = new("idempotency", 16);

    // The lock must survive a failover. After a crash, it must expire before a repetition stops waiting, by default after 10 s.
    private static readonly TimeSpan s_lockTtl = TimeSpan.FromSeconds(8);

    public string CurrentId { get; private set; } = Guid.CreateVersion7().ToString("N");

    public bool IsResumed { get; private set; }

    public static void AddTo(RedisCoordinationBuilder redis)
    {
        redis.ConfigureRecord<IdempotencyClaim>(record => record.Partitions = s_partitions)
            .ConfigureRecord<IdempotencyAnswer>(record => record.Partitions = s_partitions)
            .Configure(options => options.SerializerOptions.TypeInfoResolverChain.Add(IdempotencyJson.Default));
        redis.Services.AddScoped<IdempotentRequests>()
            .AddScoped<IIdempotentRequests>(services => services.GetRequiredService<IdempotentRequests>());
    }

    public async Task ForgetAsync(string requestId, CancellationToken cancellationToken = default)
    {
        // Erasing is repeatable, so it need not be a step of the caller's own handler or request.
        StepScope.Suppress();
        var steps = await store.TransactAsync(async tx =>
        {
            var answer = await tx.GetAsync<IdempotencyAnswer>(requestId).ConfigureAwait(false);
            if (answer is not null)
            {
                tx.Set(requestId, answer with { Response = null }, answer.RetentionPeriod);
            }
            return answer?.Steps ?? [];
        }, cancellationToken).ConfigureAwait(false);
        await Task.WhenAll(steps.Select(key => store.WriteAsync(tx => ((Transaction)tx).Write(key, null, null), null, cancellationToken)))
            .ConfigureAwait(false);
    }

    public async Task InvokeAsync(HttpContext context, RequestDelegate endpoint, IdempotencyOptions options)
    {
        var keys = context.Request.Headers[Header];
        if (keys.Count == 0 && options.IsOptional)
        {
            await endpoint(context).ConfigureAwait(false);
            return;
        }
        // The draft puts the key in quotes, but many clients do not. A comma may be a proxy's way to join two headers.
        var result = keys is [{ } text] && text.Trim('"') is { Length: > 0 and <= MaxKeyLength } key
            && !key.Contains(',', StringComparison.Ordinal)
            ? await RunOnceAsync(context, endpoint, key, options).ConfigureAwait(false)
            : Problem(StatusCodes.Status400BadRequest, "invalid", "Invalid idempotency key",
                $"Send one header {Header} with 1 to {MaxKeyLength} characters and no comma, for example a UUID.");
        await result.ExecuteAsync(context).ConfigureAwait(false);
    }

    private static IResult Problem(int status, string kind, string title, string detail)
        => Results.Problem(detail, statusCode: status, title: title, type: $"urn:aspireredis:problem:idempotency-key-{kind}");

    private static IResult ResultOf(IdempotencyAnswer answer) => answer.Response
        ?? Problem(StatusCodes.Status410Gone, "forgotten", "Response erased", "The request was processed, but its data has been deleted.");

    private static async Task<string> FingerprintAsync(HttpRequest request)
    {
        request.Body.Position = 0;
        var body = await SHA256.HashDataAsync(request.Body, request.HttpContext.RequestAborted).ConfigureAwait(false);
        request.Body.Position = 0;
        return Hash($"{request.Method} {request.GetEncodedPathAndQuery()} {Convert.ToHexString(body)}");
    }

    private static string Hash(string text) => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)).AsSpan(0, 16));

    private async Task<IResult> RunOnceAsync(HttpContext context, RequestDelegate endpoint, string key, IdempotencyOptions options)
    {
        context.Request.EnableBuffering();
        var caller = await options.Caller(context).ConfigureAwait(false);
        var id = Hash($"{caller?.Length}:{caller}:{key}");
        var own = new IdempotencyClaim(CurrentId, await FingerprintAsync(context.Request).ConfigureAwait(false));

        var lease = await leases.TryAcquireAsync(s_partitions.LockName("idempotency-lock", id),
            new LeaseOptions { WaitTimeout = options.WaitTimeout, Ttl = s_lockTtl, OnlyFencedWrites = true },
            context.RequestAborted).ConfigureAwait(false);
        if (lease is null)
        {
            return Problem(StatusCodes.Status409Conflict, "in-use", "Request in progress",
                "A request with this idempotency key is still being processed. Try again later.");
        }
        await using var release = lease.ConfigureAwait(false);

        var claim = await GetOrSetAsync(id, own, options.RetentionPeriod, context.RequestAborted).ConfigureAwait(false);
        if (claim.Fingerprint != own.Fingerprint)
        {
            return Problem(StatusCodes.Status422UnprocessableEntity, "reused", "Idempotency key reused",
                "This idempotency key was already used for a request with different content. Use a new key for a new request.");
        }
        (CurrentId, IsResumed) = (claim.RequestId, claim != own);
        if (IsResumed
            && await store.TransactAsync(tx => tx.GetAsync<IdempotencyAnswer>(CurrentId), context.RequestAborted).ConfigureAwait(false)
            is { } earlier)
        {
            context.Response.Headers["Idempotent-Replayed"] = "true";
            return ResultOf(earlier);
        }

        using var steps = new RequestSteps(context, CurrentId, options.RetentionPeriod);
        var isInvalid = false;
        try
        {
            var response = await RunAsync(context, endpoint, steps).ConfigureAwait(false);
            isInvalid = steps.Keys.Length == 0
                && response.Status is StatusCodes.Status400BadRequest or StatusCodes.Status415UnsupportedMediaType;
            return isInvalid || response.Status is >= 500 or StatusCodes.Status408RequestTimeout or StatusCodes.Status429TooManyRequests
                ? response : await KeepAsync(id, claim, response, steps.Keys, lease, options).ConfigureAwait(false);
        }
        catch (BadHttpRequestException) when (steps.Keys.Length == 0)
        {
            isInvalid = true;
            throw;
        }
        finally
        {
            // The client may correct its request and send it with the same key.
            if (isInvalid && claim == own)
            {
                await store.WriteAsync(tx => tx.Delete<IdempotencyClaim>(id)).ConfigureAwait(false);
            }
        }
    }

    private static async Task<StoredResponse> RunAsync(HttpContext context, RequestDelegate endpoint, RequestSteps steps)
    {
        steps.Enter();
        // A client that gives up usually repeats its request. The endpoint must finish, so that the repetition finds a whole response.
        var aborted = context.RequestAborted;
        var timeout = context.RequestAborted = context.Features.Get<IHttpRequestTimeoutFeature>()?.RequestTimeoutToken ?? default;
        try
        {
            var response = await StoredResponse.CaptureAsync(context, endpoint).ConfigureAwait(false);
            // After a timeout, the body may be incomplete.
            timeout.ThrowIfCancellationRequested();
            return response;
        }
        catch (RequestSteps.AlreadyAnsweredException e)
        {
            return e.Response;
        }
        finally
        {
            context.RequestAborted = aborted;
        }
    }

    /// <summary>Stores a response. Returns an earlier one instead if a concurrent request has stored it in the meantime.</summary>
    private async Task<IResult> KeepAsync(
        string id, IdempotencyClaim claim, StoredResponse response, string[] steps, ILease lease, IdempotencyOptions options)
    {
        var period = (response.Status >= 400 ? options.ErrorRetentionPeriod : null) ?? options.RetentionPeriod;
        try
        {
            if (response.Body.Length > MaxResponseBytes)
            {
                logger.LogWarning("A response of {Bytes} bytes is too large to store. A repeated request runs again.", response.Body.Length);
                return response;
            }
            var answer = new IdempotencyAnswer(response, steps, period);
            if (period < options.RetentionPeriod)
            {
                // The claim must not outlive the answer. Otherwise, a later request would resume this one. Without the lease, a
                // repetition may have succeeded meanwhile, and its claim must not expire early.
                await store.WriteAsync(tx => tx.Set(id, claim, period), new() { Leases = [lease] }).ConfigureAwait(false);
            }
            return ResultOf(await GetOrSetAsync(CurrentId, answer, period, CancellationToken.None).ConfigureAwait(false));
        }
        catch (Exception e) when (e.IsRedisError() || e is NotDurableException or RegionNotActiveException)
        {
            logger.LogWarning("Could not store a response. A repeated request runs again, but commits nothing twice: {Reason}", e.Message);
            return response;
        }
    }

    private Task<T> GetOrSetAsync<T>(string id, T value, TimeSpan timeToLive, CancellationToken cancellationToken)
        where T : class
        => store.TransactAsync(async tx =>
        {
            if (await tx.GetAsync<T>(id).ConfigureAwait(false) is { } earlier)
            {
                return earlier;
            }
            tx.Set(id, value, timeToLive);
            return value;
        }, cancellationToken);
}
