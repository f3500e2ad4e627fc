using AspireRedis.Coordination;
using Microsoft.AspNetCore.Antiforgery;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc.ApiExplorer;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>
/// Claims the key of a request, and then replays its response or starts a <see cref="RequestAttempt"/>.
/// </summary>
internal sealed class IdempotentRequest(
    IRedisStore store,
    IMarkStore marks,
    RecordTypes records,
    ILeaseProvider leases,
    IHostEnvironment host,
    ILogger<IdempotentRequest> logger)
    : IIdempotentRequest
{
    private static readonly TimeSpan s_lockGracePeriod = TimeSpan.FromSeconds(1);

    public const string Header = "Idempotency-Key";
    public const int MaxKeyLength = 255;

    private RequestAttempt? _attempt;
    private string _id = NewId();

    public string Id
    {
        get
        {
            _attempt?.KeepId();
            return _id;
        }
    }

    private RecordType Claims => records.Of<IdempotencyClaim>();

    private RequestAttempt Attempt => _attempt ?? throw new InvalidOperationException(
        "This request is not idempotent. Add RequireIdempotencyKey to its endpoint, and use a method such as POST.");

    public static void AddTo(RedisCoordinationBuilder redis)
    {
        redis.Configure(options => options.SerializerOptions.TypeInfoResolverChain.Add(IdempotencyJson.Default));
        redis.Services
            .AddScoped(Create)
            .AddScoped<IIdempotentRequest>(services => services.GetRequiredService<IdempotentRequest>())
            .AddSingleton<MatcherPolicy, IdempotencyPolicy>()
            .AddTransient<IApiDescriptionProvider, IdempotencyDescriptions>();

        static IdempotentRequest Create(IServiceProvider services)
        {
            var root = services.Deployment();
            return new IdempotentRequest(
                root.Store,
                root.Store,
                root.Types.Records,
                services.GetRequiredService<ILeaseProvider>(),
                services.GetRequiredService<IHostEnvironment>(),
                services.GetRequiredService<ILogger<IdempotentRequest>>());
        }
    }

    public async Task<CommitResult<TResult>> CommitAsync<TResult>(
        Func<IRedisTransaction, Task<TResult>> transaction,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        TransactionFunction.Validate(transaction);
        var response = await Attempt.CommitAsync(transaction, options, cancellationToken).ConfigureAwait(false);
        return new CommitResult<TResult>(response);
    }

    public Task<bool> OnceAsync(
        string name,
        Func<IRedisTransaction, Task> transaction,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        return Attempt.OnceAsync(name, transaction, options, cancellationToken);
    }

    public async Task ForgetAsync(string requestId, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(requestId);
        if (UnitOfWork.Current is { AllowsRepeatableWrites: false } caller)
        {
            throw new InvalidOperationException($"Nothing was erased. {caller.Remedy}");
        }

        using var work = new RequestWork(marks, PartitionOf(requestId), requestId, lifetime: null);
        await work.Marks.ReplaceResultAsync(StoredResponse.Gone.ToBytes(), cancellationToken).ConfigureAwait(false);
    }

    public async Task RunAsync(HttpContext context, RequestDelegate endpoint, IdempotencyOptions options)
    {
        var result = await GetResponseAsync(context, endpoint, options).ConfigureAwait(false);
        await result.ExecuteAsync(context).ConfigureAwait(false);
    }

    private static string NewId() => Guid.CreateVersion7().ToString("N");

    private async Task<IResult> GetResponseAsync(
        HttpContext context,
        RequestDelegate endpoint,
        IdempotencyOptions options)
    {
        var keys = context.Request.Headers[Header];
        if (keys.Count == 0 && options.IsOptional)
        {
            using var work = CreateWork(options);
            _attempt = new RequestAttempt(context, store, work, claim: null, options, logger);
            return await _attempt.RunAsync(endpoint).ConfigureAwait(false);
        }

        // The draft puts the key in quotes, but many clients do not. A comma may be a proxy's way to join two headers.
        var key = keys.ToString().Trim('"');
        if (key.Length is 0 or > MaxKeyLength || key.Contains(',', StringComparison.Ordinal))
        {
            return IdempotencyProblems.InvalidKey;
        }

        return await RunWithKeyAsync(context, endpoint, key, options).ConfigureAwait(false);
    }

    private async Task<IResult> RunWithKeyAsync(
        HttpContext context,
        RequestDelegate endpoint,
        string key,
        IdempotencyOptions options)
    {
        if (context.Features.Get<IAntiforgeryValidationFeature>() is { IsValid: false })
        {
            return IdempotencyProblems.InvalidForm("The antiforgery token is missing or invalid.");
        }

        context.Request.EnableBuffering();
        string fingerprint;
        try
        {
            fingerprint = await Fingerprint.OfAsync(context.Request, options.IgnoreHost).ConfigureAwait(false);
        }
        catch (InvalidDataException e)
        {
            return IdempotencyProblems.InvalidForm(e.Message);
        }

        var caller = await options.IdentifyAsync(context).ConfigureAwait(false);
        context.Request.Body.Position = 0;

        var claimId = Fingerprint.Of(options.ApplicationName ?? host.ApplicationName, caller, key);
        var newClaim = new IdempotencyClaim(NewIdInPartitionOf(claimId), fingerprint);
        var request = new KeyedRequest(context, endpoint, options, claimId, newClaim);
        if (options.IsOneTransaction)
        {
            return await RunAsOneTransactionAsync(request).ConfigureAwait(false);
        }

        try
        {
            return await RunWithLockAsync(request).ConfigureAwait(false);
        }
        catch (Exception e) when (_attempt is null && e is (RedisServerException or TransactionRejectedException))
        {
            // A Redis that is out of memory rejects the lock, but can still replay a response.
            var earlier = await KeyClaim.FindAsync(store, claimId, context.RequestAborted).ConfigureAwait(false);
            if (earlier is not null && await FindResponseAsync(request, earlier).ConfigureAwait(false) is { } response)
            {
                return response;
            }

            throw;
        }
    }

    private async Task<IResult> RunAsOneTransactionAsync(KeyedRequest request)
    {
        var context = request.Context;
        var earlier = await KeyClaim.FindAsync(store, request.ClaimId, context.RequestAborted).ConfigureAwait(false);
        if (earlier is not null)
        {
            // A claim lacks a response only if its endpoint takes the lock, as an earlier version of this one may.
            var response = await FindResponseAsync(request, earlier).ConfigureAwait(false);
            return response ?? await RunWithLockAsync(request).ConfigureAwait(false);
        }

        _id = request.NewClaim.RequestId;
        using var work = CreateWork(request.Options);
        var claim = new KeyClaim(store, Claims, request.ClaimId, lease: null, request.NewClaim, isFirstAttempt: true);
        _attempt = new RequestAttempt(context, store, work, claim, request.Options, logger)
        {
            RespondToDuplicateAsync = RespondToDuplicateAsync,
        };
        return await _attempt.RunAsync(request.Endpoint).ConfigureAwait(false);

        async Task<IResult> RespondToDuplicateAsync(IdempotencyClaim first)
        {
            return await FindResponseAsync(request, first).ConfigureAwait(false) ?? IdempotencyProblems.InUse;
        }
    }

    /// <summary>Returns the response to a request whose key is already claimed; null if there is none yet.</summary>
    private async Task<IResult?> FindResponseAsync(KeyedRequest request, IdempotencyClaim first)
    {
        if (first.Fingerprint != request.NewClaim.Fingerprint)
        {
            return IdempotencyProblems.Reused;
        }

        _id = first.RequestId;
        using var work = new RequestWork(marks, PartitionOf(_id), _id, request.Options.RetentionPeriod)
        {
            MayExceedMemory = true,
        };
        var claim = new KeyClaim(store, Claims, request.ClaimId, lease: null, first, isFirstAttempt: false);
        var replay = new RequestAttempt(request.Context, store, work, claim, request.Options, logger);
        return await replay.FindEarlierResponseAsync().ConfigureAwait(false);
    }

    private async Task<IResult> RunWithLockAsync(KeyedRequest request)
    {
        var (context, endpoint, options, claimId, newClaim) = request;
        var aborted = context.RequestAborted;
        aborted.ThrowIfCancellationRequested();

        // A client that disconnects must not interrupt the writes of the lock and the claim. Nothing would clean up
        // after them, so it could leave keys for a day without ever making a valid request.
        using var waiting = new CancellationTokenSource();
        using var registration = aborted.Register(() => waiting.CancelAfter(s_lockGracePeriod));
        var lease = await KeyClaim
            .TryLockAsync(leases, PartitionOf(claimId), claimId, options.WaitTimeout, waiting.Token)
            .ConfigureAwait(false);
        if (lease is null)
        {
            return IdempotencyProblems.InUse;
        }

        await using var release = lease.ConfigureAwait(false);
        var claim = await KeyClaim
            .TakeAsync(store, Claims, claimId, lease, newClaim, options.RetentionPeriod, CancellationToken.None)
            .ConfigureAwait(false);
        if (claim.Stored.Fingerprint != newClaim.Fingerprint)
        {
            return IdempotencyProblems.Reused;
        }

        _id = claim.Stored.RequestId;
        using var work = CreateWork(options);
        _attempt = new RequestAttempt(context, store, work, claim, options, logger);
        if (await _attempt.FindEarlierResponseAsync().ConfigureAwait(false) is { } response)
        {
            return response;
        }

        if (work.MayHaveMarks)
        {
            // The records of earlier named writes must outlive the claim. Otherwise, these writes could happen again.
            await work.Marks.ReleaseAsync(options.RetentionPeriod + TimeSpan.FromMinutes(1), aborted).ConfigureAwait(false);
        }

        await claim.RenewAsync(options.RetentionPeriod, aborted).ConfigureAwait(false);
        return await _attempt.RunAsync(endpoint).ConfigureAwait(false);
    }

    private string PartitionOf(string id) => Claims.Layout.Tags[Claims.Layout.NumberOf(id)];

    /// <summary>
    /// Returns a request id whose marks, and whose records with the same partitions, can commit together with a claim.
    /// </summary>
    private string NewIdInPartitionOf(string claimId)
    {
        var partition = PartitionOf(claimId);
        var id = _id;
        while (PartitionOf(id) != partition)
        {
            id = NewId();
        }

        return id;
    }

    private RequestWork CreateWork(IdempotencyOptions options)
    {
        var work = new RequestWork(marks, PartitionOf(_id), _id, options.RetentionPeriod)
        {
            AllowsRepeatableWrites = !options.IsOneTransaction,
        };
        if (options.IsOneTransaction)
        {
            // A claim beside the records would not be found by a request with the same key and other records.
            work.OtherPartitionRemedy =
                "With IsOneTransaction, the records must be in the partition of the idempotency key. Remove that "
                + "option, or pass the records' partitions to PartitionIdempotencyKeys and use IIdempotentRequest.Id "
                + "as the partition key.";
        }

        return work;
    }

    /// <summary>A request with a valid key, and the claim that it stores if it is the first with that key.</summary>
    private sealed record KeyedRequest(
        HttpContext Context,
        RequestDelegate Endpoint,
        IdempotencyOptions Options,
        string ClaimId,
        IdempotencyClaim NewClaim);
}

/// <summary>The named writes and the final commit of all requests with one key.</summary>
internal sealed class RequestWork(IMarkStore store, string partition, string requestId, TimeSpan? lifetime)
    : UnitOfWork(store, new MarkKeys(partition, "request", requestId), lifetime)
{
    private const string RemedyForOneTransaction =
        "The endpoint has set IsOneTransaction, so only IIdempotentRequest.CommitAsync may write. "
        + "Move the write into that transaction, or remove the option.";

    private const string RemedyForOthers =
        "A request can be repeated, so each write must say whether it repeats. Use IIdempotentRequest.CommitAsync "
        + "for the last write, IIdempotentRequest.OnceAsync(name, ...) for an earlier one, or set "
        + "IsRepeatable in the options if it may happen in each attempt.";

    public override string Remedy => AllowsRepeatableWrites ? RemedyForOthers : RemedyForOneTransaction;
}
