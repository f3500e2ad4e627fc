using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Finds the store that an endpoint names, and refuses a final commit in any other. Immutable.</summary>
internal sealed class EndpointStores
{
    private readonly IEnumerable<IInbox> _inboxes;

    /// <exception cref="InvalidOperationException">The endpoint names a context that has no inbox.</exception>
    public EndpointStores(IEnumerable<IInbox> inboxes, Type? database)
    {
        _inboxes = inboxes;
        if (database is not null)
        {
            Inbox = inboxes.FirstOrDefault(inbox => inbox.ContextType == database) ?? throw CreateMissingInboxException(database);
        }
    }

    /// <summary>Gets the inbox in which the endpoint commits; null if it commits in Redis.</summary>
    public IInbox? Inbox { get; }

    public IEnumerable<IInbox> OtherInboxes => _inboxes.Where(inbox => inbox != Inbox);

    public bool HasAnyInbox => _inboxes.Any();

    private string OwnName => Inbox?.ContextType.Name ?? "Redis";

    /// <exception cref="InvalidOperationException">The endpoint commits in SQL.</exception>
    public void RequireRedis()
    {
        if (Inbox is null)
        {
            return;
        }

        throw Misuse.Create(
            $"Nothing was committed, because this endpoint names {OwnName} as its store, but commits in Redis. "
            + $"Pass the {OwnName} to CommitAsync. If the endpoint always commits in Redis, write .RequireIdempotencyKey() "
            + "or [RequireIdempotencyKey] without the context.");
    }

    /// <summary>Returns the endpoint's inbox.</summary>
    /// <exception cref="InvalidOperationException">The context does not belong to that inbox.</exception>
    public IInbox RequireInboxOf(object database)
    {
        var owner = _inboxes.FirstOrDefault(inbox => inbox.Owns(database)) ?? throw CreateMissingInboxException(database.GetType());
        if (owner == Inbox)
        {
            return owner;
        }

        var name = owner.ContextType.Name;
        throw Misuse.Create(
            $"Nothing was committed, because the store of this endpoint is {OwnName}, but it commits in {name}. "
            + $"Add .RequireIdempotencyKey<{name}>() to the endpoint, or [RequireIdempotencyKey(Database = typeof({name}))] to the action. "
            + "An endpoint has only one store.");
    }

    private static InvalidOperationException CreateMissingInboxException(Type database) => Misuse.Create(
        $"{database.Name} has no inbox. Call AddOutboxAndInbox<{database.Name}>(name) after AddRedisCoordination, "
        + "and get the context from dependency injection.");
}
