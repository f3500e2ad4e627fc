using System.Security.Claims;
using AspireRedis.Coordination.Diagnostics;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.Coordination;

/// <summary>The options of <c>RequireIdempotencyKey</c>.</summary>
public sealed class IdempotencyOptions
{
    /// <summary>
    /// Gets or sets a value indicating whether a request may omit the key. The default is false, so such a request gets status 400.
    /// </summary>
    public bool IsOptional { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether <see cref="IIdempotentRequest.CommitAsync"/> is the endpoint's only effect. A request then
    /// takes no lock, and claims its key in that commit. The default is false.
    /// </summary>
    /// <remarks>
    /// Simultaneous duplicates all run the endpoint, but only one commits. Any other transaction that writes throws an
    /// <see cref="InvalidOperationException"/>. A commit outside the key's partition throws a <see cref="PartitionException"/>; see
    /// <c>PartitionIdempotencyKeys</c>.
    /// </remarks>
    public bool IsOneTransaction { get; set; }

    /// <summary>Gets or sets how long a key and its response are stored. The default is 24 hours, and the maximum is 30 days.</summary>
    public TimeSpan RetentionPeriod { get; set; } = TimeSpan.FromHours(24);

    /// <summary>
    /// Gets or sets how long a refusal (status 400 to 499) is stored if its first attempt has changed nothing. After that, the key counts
    /// as new. The default is null, which uses <see cref="RetentionPeriod"/>.
    /// </summary>
    public TimeSpan? ErrorRetentionPeriod { get; set; }

    /// <summary>
    /// Gets or sets how long a request waits for a concurrent one with the same key, before it gets status 409. The default is 10 s.
    /// </summary>
    public TimeSpan WaitTimeout { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Gets or sets the function that identifies the caller. Each caller has its own keys. The function may read the request's body.
    /// </summary>
    /// <remarks>
    /// The default returns the signed-in user. All anonymous callers share their keys, because a client's address can change between two
    /// attempts. They must therefore use random keys.
    /// </remarks>
    public Func<HttpContext, ValueTask<string?>> Caller { get; set; } = static context => new(UserOf(context.User));

    /// <summary>
    /// Gets or sets the name of the application that owns the keys. The default is null, which uses the host's application name. Set it
    /// before you rename the application, so that repeated requests are still recognized.
    /// </summary>
    public string? ApplicationName { get; set; }

    internal void Validate()
    {
        OptionRange.CheckTime(RetentionPeriod, TimeSpan.FromSeconds(1));
        OptionRange.CheckTime(
            ErrorRetentionPeriod ?? RetentionPeriod, TimeSpan.FromSeconds(1), RetentionPeriod, nameof(ErrorRetentionPeriod));
        OptionRange.CheckTime(WaitTimeout, TimeSpan.Zero, TimeSpan.FromDays(1));
        ArgumentNullException.ThrowIfNull(Caller);
    }

    private static string? UserOf(ClaimsPrincipal user) => user.Identity is not { IsAuthenticated: true } identity ? null
        : (user.FindFirst(ClaimTypes.NameIdentifier) ?? user.FindFirst("sub")) is { } id ? $"{id.Issuer} {id.Value}"
        : identity.Name ?? throw new InvalidOperationException("The user has no id and no name. Set IdempotencyOptions.Caller.");
}
