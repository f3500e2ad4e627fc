using System.Data;

namespace AspireRedis.Coordination.Queue;

/// <summary>The SQL inboxes of a service, as its idempotent requests use them. Safe for concurrent use.</summary>
/// <remarks>The package for EF Core implements it, and the one for ASP.NET Core calls it. Neither references the other.</remarks>
internal interface IRequestInbox
{
    /// <summary>Returns the entries of a key in all inboxes, including closed and expired ones.</summary>
    /// <exception cref="InboxUnavailableException">An inbox cannot be read.</exception>
    Task<List<RequestEntry>> FindAsync(string id, CancellationToken cancellationToken);

    /// <summary>Refuses the commits of all attempts that have already begun. Returns the entry of an earlier commit, or null.</summary>
    /// <exception cref="InboxUnavailableException">An inbox cannot be written.</exception>
    Task<RequestEntry?> CloseAsync(string id);

    /// <summary>Makes a final commit, and returns the entry that the key now has. That may be from another attempt.</summary>
    /// <exception cref="RetryLaterException">Each run has had a conflict.</exception>
    Task<RequestEntry> CommitAsync(RequestCommit commit, CancellationToken cancellationToken);
}

/// <summary>The attempt of an idempotent request. It saves in SQL only in its final commit, or in a repeatable call.</summary>
internal interface IRequestAttempt;

/// <summary>The entry of an idempotency key in an inbox.</summary>
/// <param name="CommitId">The random id of the commit that has written the entry.</param>
/// <param name="Request">The request and its response, as JSON; null if the key is closed.</param>
/// <param name="TimeToLive">The time until the entry expires. It is negative afterwards.</param>
internal sealed record RequestEntry(Guid CommitId, string? Request, TimeSpan TimeToLive)
{
    public bool HasResponse => Request is not null && TimeToLive > TimeSpan.Zero;
}

/// <summary>The final commit of a request in SQL.</summary>
/// <param name="Database">The application's context.</param>
/// <param name="Level">The isolation level; null for the default.</param>
/// <param name="ChangeAsync">Makes the changes.</param>
/// <param name="EncodeAsync">Returns the <see cref="RequestEntry.Request"/>, after the changes were saved.</param>
internal sealed record RequestCommit(object Database, IsolationLevel? Level, Func<Task> ChangeAsync, Func<Task<string>> EncodeAsync)
{
    /// <summary>Gets the id of the entry.</summary>
    public required string Id { get; init; }

    /// <summary>Gets the id by which the request recognizes its own entry.</summary>
    public Guid CommitId { get; } = Guid.NewGuid();

    public required TimeSpan RetentionPeriod { get; init; }

    /// <summary>Gets the <see cref="RequestEntry.CommitId"/> of each closed or expired entry that this commit may replace.</summary>
    public required List<Guid> Replaced { get; init; }
}
