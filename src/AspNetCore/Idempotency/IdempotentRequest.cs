using AspireRedis.Coordination;
using Microsoft.AspNetCore.Antiforgery;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc.ApiExplorer;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Claims the key of a request, and then replays its response or starts a <see cref="RequestAttempt"/>.</summary>
internal sealed class IdempotentRequest(
    IRedisStore store, IMarkStore marks, ILeaseProvider leases, IHostEnvironment host, ILogger<IdempotentRequest> logger)
    : IIdempotentRequest
{
    public const string Header = "Idempotency-Key";
    public const int MaxKeyLength = 255;

    private RequestAttempt? _attempt;

    public string Id { get; private set; } = Guid.CreateVersion7().ToString("N");

    private RequestAttempt Attempt => _attempt ?? throw new InvalidOperationException(
        "This request is not idempotent. Add RequireIdempotencyKey to its endpoint, and use a method such as POST.");

    public static void AddTo(RedisCoordinationBuilder redis)
    {
        redis.ConfigureRecord<IdempotencyClaim>(record => record.Partitions = KeyClaim.Partitions)
            .Configure(options => options.SerializerOptions.TypeInfoResolverChain.Add(IdempotencyJson.Default));
        redis.Services.AddScoped<IdempotentRequest>()
            .AddScoped<IIdempotentRequest>(services => services.GetRequiredService<IdempotentRequest>())
            .AddSingleton<MatcherPolicy, IdempotencyPolicy>()
            .AddTransient<IApiDescriptionProvider, IdempotencyDescriptions>();
    }

    public async Task<CommitResult<TResult>> CommitAsync<TResult>(
        Func<IRedisTransaction, Task<TResult>> transaction, TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return new(await Attempt.CommitAsync(transaction, options, cancellationToken).ConfigureAwait(false));
    }

    public Task<bool> OnceAsync(
        string name, Func<IRedisTransaction, Task> transaction, TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
        => Attempt.OnceAsync(name, transaction, options, cancellationToken);

    public async Task ForgetAsync(string requestId, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(requestId);
        using var work = new RequestWork(marks, requestId, lifetime: null);
        await work.Marks.ReplaceResultAsync(StoredResponse.Gone.ToBytes(), cancellationToken).ConfigureAwait(false);
    }

    public async Task RunAsync(HttpContext context, RequestDelegate endpoint, IdempotencyOptions options)
    {
        var keys = context.Request.Headers[Header];
        if (keys.Count == 0 && options.IsOptional)
        {
            using var work = new RequestWork(marks, Id, options.RetentionPeriod);
            _attempt = new RequestAttempt(context, store, work, claim: null, options, logger);
            var unsent = await _attempt.RunAsync(endpoint).ConfigureAwait(false);
            await unsent.ExecuteAsync(context).ConfigureAwait(false);
            return;
        }
        // The draft puts the key in quotes, but many clients do not. A comma may be a proxy's way to join two headers.
        var key = keys.ToString().Trim('"');
        var result = key.Length is 0 or > MaxKeyLength || key.Contains(',', StringComparison.Ordinal)
            ? IdempotencyProblems.InvalidKey
            : await RunWithKeyAsync(context, endpoint, key, options).ConfigureAwait(false);
        await result.ExecuteAsync(context).ConfigureAwait(false);
    }

    private async Task<IResult> RunWithKeyAsync(HttpContext context, RequestDelegate endpoint, string key, IdempotencyOptions options)
    {
        if (context.Features.Get<IAntiforgeryValidationFeature>() is { IsValid: false })
        {
            return IdempotencyProblems.InvalidForm("The antiforgery token is missing or invalid.");
        }
        context.Request.EnableBuffering();
        string fingerprint;
        try
        {
            fingerprint = await Fingerprint.OfAsync(context.Request).ConfigureAwait(false);
        }
        catch (InvalidDataException e)
        {
            return IdempotencyProblems.InvalidForm(e.Message);
        }
        var caller = await options.Caller(context).ConfigureAwait(false);
        context.Request.Body.Position = 0;
        var id = Fingerprint.Of(options.ApplicationName ?? host.ApplicationName, caller, key);

        var lease = await KeyClaim.TryLockAsync(leases, id, options.WaitTimeout, context.RequestAborted).ConfigureAwait(false);
        if (lease is null)
        {
            return IdempotencyProblems.InUse;
        }
        await using var release = lease.ConfigureAwait(false);
        var own = new IdempotencyClaim(Id, fingerprint);
        var claim = await KeyClaim.TakeAsync(store, id, lease, own, options.RetentionPeriod, context.RequestAborted).ConfigureAwait(false);
        if (claim.Stored.Fingerprint != fingerprint)
        {
            return IdempotencyProblems.Reused;
        }
        Id = claim.Stored.RequestId;
        using var work = new RequestWork(marks, Id, options.RetentionPeriod);
        _attempt = new RequestAttempt(context, store, work, claim, options, logger);
        return await _attempt.FindEarlierResponseAsync().ConfigureAwait(false) ?? await _attempt.RunAsync(endpoint).ConfigureAwait(false);
    }
}

/// <summary>The named writes and the final commit of all requests with one key.</summary>
internal sealed class RequestWork(IMarkStore store, string requestId, TimeSpan? lifetime)
    : UnitOfWork(store, new MarkKeys(KeyClaim.Partitions.TagOf(requestId), "request", requestId), lifetime)
{
    public override string Remedy => "A request can be repeated, so each write must say whether it repeats. Use "
        + "IIdempotentRequest.CommitAsync for the last write, IIdempotentRequest.OnceAsync(name, ...) for an earlier one, or set "
        + "IsRepeatable in the options if it may happen in each attempt.";
}
