using System.Security.Claims;
using AspireRedis.AspNetCore.Idempotency;
using AspireRedis.Coordination.Diagnostics;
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
    /// Gets or sets a value indicating whether <see cref="IIdempotentRequest.CommitAsync"/> is the endpoint's only
    /// effect. A request then takes no lock, and claims its key in that commit. The default is false.
    /// </summary>
    /// <remarks>
    /// Simultaneous duplicates all run the endpoint, but only one commits. Any other transaction that writes throws an
    /// <see cref="InvalidOperationException"/>. A commit outside the key's partition throws a
    /// <see cref="PartitionException"/>; see <c>PartitionIdempotencyKeys</c>.
    /// </remarks>
    public bool IsOneTransaction { get; set; }

    /// <summary>
    /// Gets or sets how long a key and its response are stored. The default is 24 hours, and the maximum is 30 days.
    /// </summary>
    public TimeSpan RetentionPeriod { get; set; } = TimeSpan.FromHours(24);

    /// <summary>
    /// Gets or sets how long a refusal (status 400 to 499) is stored if its first attempt has changed nothing. After
    /// that, the key counts as new. The default is null, which uses <see cref="RetentionPeriod"/>.
    /// </summary>
    public TimeSpan? ErrorRetentionPeriod { get; set; }

    /// <summary>
    /// Gets or sets how long a request waits for a concurrent one with the same key, before it gets status 409. The
    /// default is 10 s.
    /// </summary>
    public TimeSpan WaitTimeout { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Gets or sets the types of the claims that together identify a signed-in caller, such as <c>tid</c> and
    /// <c>oid</c>. Each caller has its own keys. The default is an empty list.
    /// </summary>
    /// <remarks>
    /// A request of a signed-in caller throws if the list is empty or a claim is missing, unless you set
    /// <see cref="Caller"/>. All anonymous callers share their keys, because a client's address can change between two
    /// attempts. They need random keys.
    /// </remarks>
    public IReadOnlyList<string> CallerClaims { get; set; } = [];

    /// <summary>
    /// Gets or sets a function that identifies the caller, and may read the request's body. The default is null, which
    /// uses <see cref="CallerClaims"/>.
    /// </summary>
    public Func<HttpContext, ValueTask<string?>>? Caller { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether a request may be repeated with another host name, such as that of
    /// another region. The default is false, so such a request gets status 422, because the name may select a tenant.
    /// </summary>
    public bool IgnoreHost { get; set; }

    /// <summary>
    /// Gets or sets the name of the application that owns the keys. The default is null, which uses the host's
    /// application name. Set it before you rename the application, so that repeated requests are still recognized.
    /// </summary>
    public string? ApplicationName { get; set; }

    internal void Validate()
    {
        OptionRange.CheckTime(RetentionPeriod, TimeSpan.FromSeconds(1));
        OptionRange.CheckTime(
            ErrorRetentionPeriod ?? RetentionPeriod,
            TimeSpan.FromSeconds(1),
            RetentionPeriod,
            nameof(ErrorRetentionPeriod));
        OptionRange.CheckTime(WaitTimeout, TimeSpan.Zero, TimeSpan.FromDays(1));
        ArgumentNullException.ThrowIfNull(CallerClaims);
    }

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
            .Select(claim => Fingerprint.Of(claim.Type, claim.Issuer, claim.Value));
        return Fingerprint.Of(claimHashes);
    }
}
