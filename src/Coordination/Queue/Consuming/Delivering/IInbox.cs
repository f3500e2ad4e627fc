using System.Data;

namespace AspireRedis.Coordination.Queue;

/// <summary>A SQL database in which handlers, jobs, steps and requests make their final commits. Safe for concurrent use.</summary>
/// <remarks>The package for EF Core implements it, and the other packages call it. Redis has no mark of these commits.</remarks>
internal interface IInbox
{
    /// <summary>Gets the name of the inbox, which is the same on all instances.</summary>
    string Name { get; }

    /// <summary>Gets the class of the application's context.</summary>
    Type ContextType { get; }

    /// <summary>Returns true if an object is a context that commits in this inbox.</summary>
    bool Owns(object database);

    /// <summary>Returns the entry of a key, even if it is closed or has expired; null if there is none.</summary>
    /// <exception cref="InboxUnavailableException">The inbox cannot be read.</exception>
    Task<InboxEntry?> FindAsync(InboxKey key, CancellationToken cancellationToken);

    /// <summary>Refuses the commits of all attempts that have begun, unless one has committed. Returns the key's entry.</summary>
    /// <exception cref="InboxUnavailableException">The inbox cannot be written.</exception>
    Task<InboxEntry> CloseAsync(InboxKey key);

    /// <summary>Makes a final commit, and returns the entry that the key now has. That may be from another attempt.</summary>
    /// <exception cref="RetryLaterException">Each run has had a conflict.</exception>
    Task<InboxEntry> CommitAsync(InboxCommit commit, CancellationToken cancellationToken);

    /// <summary>Throws if an outage of the database explains a failure, which then does not count.</summary>
    /// <exception cref="InboxUnavailableException">The inbox cannot be read.</exception>
    Task ThrowIfOutageAsync(Exception failure, CancellationToken cancellationToken);
}

/// <summary>One run of the function of an <see cref="InboxCommit"/>, in its own transaction.</summary>
internal interface IInboxRun
{
    /// <summary>Gets the <see cref="InboxEntry.CommitId"/> that the entry has if this run commits.</summary>
    /// <remarks>After a lost reply, the function can run again although an earlier run has committed.</remarks>
    Guid CommitId { get; }

    /// <summary>Gets a value indicating whether this run has changed data through EF Core.</summary>
    bool HasSaved { get; }

    /// <summary>Gets a value indicating whether the context tracks changes that it has not saved yet.</summary>
    bool HasUnsavedChanges { get; }

    /// <summary>Saves these changes in the transaction.</summary>
    Task SaveAsync(CancellationToken cancellationToken);
}

/// <summary>Identifies the work to which an entry belongs.</summary>
/// <param name="Id">The text that is the same in all attempts of the work.</param>
internal sealed record InboxKey(string Id)
{
    /// <summary>Gets a value indicating whether the work is the call of an <see cref="IGiveUpHandler{T}"/>.</summary>
    public bool IsGivingUp { get; init; }

    /// <summary>Gets how long the result of a request counts; null for other work, whose entries the inbox deletes in time.</summary>
    public TimeSpan? RetentionPeriod { get; init; }

    /// <summary>Gets the services of a request. If its context holds a connection, the inbox uses that one.</summary>
    /// <remarks>Otherwise, requests that each hold a connection and wait for a second one could exhaust the pool.</remarks>
    public IServiceProvider? Scope { get; init; }
}

/// <summary>An entry of an inbox.</summary>
/// <param name="CommitId">The random id of the write that has created the entry.</param>
/// <param name="Result">The result of a step or a request; null for a handler, a job, or a closed or expired key.</param>
/// <param name="TimeToLive">The time until the entry of a request expires; zero for other work.</param>
internal sealed record InboxEntry(Guid CommitId, string? Result, TimeSpan TimeToLive);

/// <summary>A final commit in SQL.</summary>
/// <param name="Database">The application's context.</param>
/// <param name="Key">The work that commits.</param>
/// <param name="Level">The isolation level; null for the default.</param>
/// <param name="ChangeAsync">Makes the changes, and returns the <see cref="InboxEntry.Result"/>. If it throws, nothing commits.</param>
internal sealed record InboxCommit(object Database, InboxKey Key, IsolationLevel? Level, Func<IInboxRun, Task<string?>> ChangeAsync)
{
    /// <summary>Gets the <see cref="InboxEntry.CommitId"/> of a closed or expired entry that this commit may replace.</summary>
    public Guid? Replaced { get; init; }

    /// <summary>Gets the token that is cancelled when this instance may have lost the work.</summary>
    public CancellationToken Lost { get; init; }
}
