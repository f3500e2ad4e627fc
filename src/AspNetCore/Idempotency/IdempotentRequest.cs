using System.Data;
using System.Security.Cryptography;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.AspNetCore.Antiforgery;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc.ApiExplorer;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>
/// Claims the key of a request, and then replays its response or starts a <see cref="RequestAttempt"/>.
/// </summary>
internal sealed class IdempotentRequest(
    DeploymentRoot root,
    RequestIds ids,
    ILogger<IdempotentRequest> logger,
    IEnumerable<IInbox> inboxes)
    : IIdempotentRequest
{
    public const string Header = "Idempotency-Key";
    public const int MinAnonymousKeyLength = 32;

    private RequestAttempt? _attempt;
    private KeyClaim? _claim;
    private Durability? _durability;
    private string _id = Guid.NewGuid().ToString("N");

    public string Id
    {
        get
        {
            _claim?.MustKeepKey = true;
            return _claim?.RequestId ?? _id;
        }
    }

    private RequestAttempt Attempt => _attempt ?? throw new InvalidOperationException(
        "This request is not idempotent. Add RequireIdempotencyKey to its endpoint, and use a method such as POST.");

    public static void AddTo(RedisCoordinationBuilder redis)
    {
        redis.Services
            .AddSingleton(services => new RequestIds(services.Deployment().Store, services.Deployment().Clock))
            .AddScoped<IdempotentRequest>()
            .AddScoped<IIdempotentRequest>(services => services.GetRequiredService<IdempotentRequest>())
            .AddSingleton<MatcherPolicy, IdempotencyPolicy>()
            .AddSingleton<IStartupFilter, ServiceNameCheck>()
            .AddTransient<IApiDescriptionProvider, IdempotencyDescriptions>();
    }

    public async Task<CommitResult<TResult>> CommitAsync<TResult>(
        Func<IRedisTransaction, Task<TResult>> transaction,
        RedisTransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        if (_durability is not null)
        {
            options = options?.Clone() ?? new();
            options.Durability = _durability;
        }

        var response = await Attempt.CommitAsync(transaction, options, cancellationToken).ConfigureAwait(false);
        return new CommitResult<TResult>(response);
    }

    public Task<CommitResult<TResult>> CommitAsync<TResult>(
        IAsyncDisposable database,
        Func<Task<TResult>> transaction,
        CancellationToken cancellationToken = default)
        => CommitInSqlAsync(database, transaction, level: null, cancellationToken);

    public Task<CommitResult<TResult>> CommitAsync<TResult>(
        IAsyncDisposable database,
        Func<Task<TResult>> transaction,
        IsolationLevel isolationLevel,
        CancellationToken cancellationToken = default)
        => CommitInSqlAsync(database, transaction, isolationLevel, cancellationToken);

    public async Task RunAsync(HttpContext context, RequestDelegate endpoint, IdempotencyOptions options)
    {
        var result = await GetResponseAsync(context, endpoint, options).ConfigureAwait(false);

        // The endpoint may have set the length of another response.
        context.Response.ContentLength = null;
        await result.ExecuteAsync(context).ConfigureAwait(false);
    }

    // The second condition catches mistakes such as an empty GUID.
    private static bool IsGuessable(string key) => key.Length < MinAnonymousKeyLength || key.Distinct().Count() < 6;

    private static async ValueTask<string?> FindPartitionKeyAsync(HttpContext context, IdempotencyOptions options)
    {
        if (options.PartitionKey is null)
        {
            return null;
        }

        context.Request.EnableBuffering();
        var partitionKey = await options.PartitionKey(context).ConfigureAwait(false);
        context.Request.Body.Position = 0;
        return partitionKey;
    }

    private async Task<CommitResult<TResult>> CommitInSqlAsync<TResult>(
        IAsyncDisposable database,
        Func<Task<TResult>> transaction,
        IsolationLevel? level,
        CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(database);
        ArgumentNullException.ThrowIfNull(transaction);
        var response = await Attempt.CommitAsync(database, transaction, level, cancellationToken).ConfigureAwait(false);
        return new CommitResult<TResult>(response);
    }

    private async Task<IResult> GetResponseAsync(
        HttpContext context,
        RequestDelegate endpoint,
        IdempotencyOptions options)
    {
        _durability = options.Durability?.Invoke(context);
        var keys = context.Request.Headers[Header];
        if (keys.Count == 0 && options.IsOptional)
        {
            var partitionKey = await FindPartitionKeyAsync(context, options).ConfigureAwait(false);
            var partition = options.PartitionOf(partitionKey ?? _id);
            _id = RequestIds.InPartition(RandomNumberGenerator.GetBytes(16), partition, options);
            var sql = SqlKey.OfKeyless(new EndpointStores(inboxes, options.Database), _id);
            return await AttemptAsync(context, endpoint, partition, sql, options).ConfigureAwait(false);
        }

        // The draft puts the key in quotes, but many clients do not. A comma outside them may be a proxy's way to join two headers.
        var header = keys.ToString();
        var key = header.Trim('"');
        var isOneString = keys.Count == 1 && header is ['"', .., '"'] && !key.Contains('"', StringComparison.Ordinal);
        var mayBeJoined = !isOneString && key.Contains(',', StringComparison.Ordinal);
        if (key.Length is 0 or > InputLimits.MaxIdempotencyKeyLength || mayBeJoined)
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
            fingerprint = await Fingerprint.OfAsync(context.Request).ConfigureAwait(false);
        }
        catch (InvalidDataException e)
        {
            return IdempotencyProblems.InvalidForm(e.Message);
        }

        var caller = await options.IdentifyAsync(context).ConfigureAwait(false);
        context.Request.Body.Position = 0;
        if (string.IsNullOrEmpty(caller) && IsGuessable(key))
        {
            return IdempotencyProblems.GuessableKey;
        }

        var partitionKey = await FindPartitionKeyAsync(context, options).ConfigureAwait(false);
        var hash = Fingerprint.Of(caller, partitionKey, key);
        var application = options.ApplicationName ?? root.Store.Service.Value;
        var partition = options.PartitionOf(partitionKey ?? hash);
        var hostName = context.Request.Host.Host.ToUpperInvariant();
        var identity = Fingerprint.Of(hash, fingerprint, options.IgnoreHost ? null : hostName);
        var signature = await ids.SignAsync(application, identity, context.RequestAborted).ConfigureAwait(false);
        var id = RequestIds.InPartition(signature, partition, options);

        var prefix = StoredRequest.PrefixOf(application, partition);
        var stores = new EndpointStores(inboxes, options.Database);
        var request = new StoredRequest(id, fingerprint, hostName) { Store = KeyStores.Of(stores.Inbox) };
        var owner = new ClaimOwner(root.Backend.Region.Name);
        var claim = new KeyClaim(root.Store, $"{prefix}:key:{hash}", request, owner, options, _durability, root.Clock);
        await using var release = claim.ConfigureAwait(false);
        _claim = claim;
        if (await claim.TakeAsync(context.RequestAborted).ConfigureAwait(false) is { } earlier)
        {
            return earlier;
        }

        // The request's id cannot identify the entry, because it depends on a secret that Redis can lose.
        var entry = new InboxKey($"request:{application}:{hash}")
        {
            RetentionPeriod = options.RetentionPeriod,
            Scope = context.RequestServices,
        };
        return await AttemptAsync(context, endpoint, partition, new SqlKey(stores, entry, claim), options).ConfigureAwait(false);
    }

    private Task<IResult> AttemptAsync(
        HttpContext context,
        RequestDelegate endpoint,
        string partition,
        SqlKey sql,
        IdempotencyOptions options)
    {
        _attempt = new RequestAttempt(context, root.Store, partition, _claim, sql, logger);
        return _attempt.RespondAsync(_durability is null ? endpoint : RunBetweenWaitsAsync);

        async Task RunBetweenWaitsAsync(HttpContext _)
        {
            await WaitForLevelAsync().ConfigureAwait(false);
            await endpoint(context).ConfigureAwait(false);
            if (!_attempt.HasFinalResponse)
            {
                await WaitForLevelAsync().ConfigureAwait(false);
            }
        }

        // A transaction that reads any key waits until the earlier writes of its partition have the level.
        Task WaitForLevelAsync()
        {
            var key = StoredRequest.PrefixOf(options.ApplicationName ?? root.Store.Service.Value, partition);
            return root.Store.RunSystemAsync(tx => StoredRequest.ReadAsync(tx, key), new() { Durability = _durability }, default);
        }
    }
}
