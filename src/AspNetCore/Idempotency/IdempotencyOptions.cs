using System.Security.Claims;
using AspireRedis.AspNetCore.Idempotency;
using AspireRedis.Coordination.Common;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.Coordination;

/// <summary>The options of <c>RequireIdempotencyKey</c>.</summary>
public sealed class IdempotencyOptions
{
    /// <summary>
    /// Gets or sets a value indicating whether a request may omit the key. The default is false, so such a request gets
    /// status 400.
    /// </summary>
    public bool IsOptional { get; set; }

    /// <summary>
    /// Gets or sets the partitions of the records that the endpoint changes. The keys are stored beside them. The
    /// default is null, for the default partition.
    /// </summary>
    /// <remarks>
    /// The final commit is in the partition of the request's key, and so is <see cref="IIdempotentRequest.Id"/>. If you
    /// change this option or <see cref="PartitionKey"/>, earlier keys count as new.
    /// </remarks>
    public Partitions? Partitions { get; set; }

    /// <summary>
    /// Gets or sets a function that returns the partition key of a request, such as an id from its route. It may read
    /// the body. The default is null, which suits records whose id is <see cref="IIdempotentRequest.Id"/>.
    /// </summary>
    /// <remarks>Each partition key has its own idempotency keys.</remarks>
    public Func<HttpContext, ValueTask<string?>>? PartitionKey { get; set; }

    /// <summary>
    /// Gets or sets how long a key and its response are stored. The default is 24 hours, and the maximum is 30 days.
    /// </summary>
    public TimeSpan RetentionPeriod { get; set; } = TimeSpan.FromHours(24);

    /// <summary>
    /// Gets or sets how long a refusal (status 400 to 499) is stored if its first attempt has changed nothing. After
    /// that, the key counts as new. It does not apply to a commit in SQL. The default is null, which uses <see cref="RetentionPeriod"/>.
    /// </summary>
    public TimeSpan? ErrorRetentionPeriod { get; set; }

    /// <summary>
    /// Gets or sets how long a request waits for a concurrent one with the same key, before it gets status 409. The
    /// default is 10 s.
    /// </summary>
    internal TimeSpan WaitTimeout { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Gets or sets the types of the claims that together identify a signed-in caller, such as <c>tid</c> and
    /// <c>oid</c>. Each caller has its own keys. The default is an empty list.
    /// </summary>
    /// <remarks>
    /// A request of a signed-in caller throws if the list is empty or a claim is missing, unless you set
    /// <see cref="Caller"/>. All anonymous callers share their keys, because a client's address can change between two
    /// attempts. Their keys must therefore be random, with at least 32 characters.
    /// </remarks>
    public IReadOnlyList<string> CallerClaims { get; set; } = [];

    /// <summary>
    /// Gets or sets a function that identifies the caller, and may read the request's body. It returns null for an
    /// anonymous caller. The default is null, which uses <see cref="CallerClaims"/>.
    /// </summary>
    public Func<HttpContext, ValueTask<string?>>? Caller { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether a request may be repeated with another host name, such as that of
    /// another region. The default is false, so such a request gets status 422, because the name may select a tenant.
    /// </summary>
    public bool IgnoreHost { get; set; }

    /// <summary>
    /// Gets or sets the name of the application that owns the keys. The default is null, which uses the
    /// <see cref="RedisCoordinationOptions.ApplicationName"/>. Services that set the same name share their keys.
    /// </summary>
    public string? ApplicationName { get; set; }

    /// <summary>
    /// Gets or sets a function that returns the durability that a request asks for, or null. It overrides the level of
    /// the final commit, and a replay waits for it too. The default is null.
    /// </summary>
    /// <remarks>If the servers cannot reach that level, the request throws before its endpoint runs.</remarks>
    public Func<HttpContext, Durability?>? Durability { get; set; }

    /// <summary>Gets or sets the class of the context in which the endpoint commits; null for Redis.</summary>
    internal Type? Database { get; set; }

    internal void Validate()
    {
        OptionRange.CheckTime(RetentionPeriod, TimeSpan.FromSeconds(1));
        OptionRange.CheckTime(
            ErrorRetentionPeriod ?? RetentionPeriod,
            TimeSpan.FromSeconds(1),
            RetentionPeriod,
            nameof(ErrorRetentionPeriod));
        ArgumentNullException.ThrowIfNull(CallerClaims);
    }

    internal string PartitionOf(string partitionKey) => Partitions?.TagOf(partitionKey) ?? HashTag.Default;

    internal ValueTask<string?> IdentifyAsync(HttpContext context)
    {
        return Caller?.Invoke(context) ?? new(Identify(context.User));
    }

    private string? Identify(ClaimsPrincipal user)
    {
        if (!user.Identities.Any(identity => identity.IsAuthenticated))
        {
            return null;
        }

        if (CallerClaims.Count == 0 || CallerClaims.Any(type => user.FindFirst(type) is null))
        {
            throw new InvalidOperationException(
                "Idempotency keys belong to their caller, but this signed-in caller cannot be identified. "
                + "Set IdempotencyOptions.CallerClaims to claims that every caller has, such as 'tid' and 'oid', "
                + "or 'client_id'. If callers have different claims, set IdempotencyOptions.Caller.");
        }

        var claimHashes = CallerClaims
            .SelectMany(user.FindAll)
            .Select(claim => Fingerprint.Of(claim.Type, claim.Issuer, claim.Value))
            .Order(StringComparer.Ordinal);
        return Fingerprint.Of(claimHashes);
    }
}
