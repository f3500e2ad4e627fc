using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Queue;

/// <summary>All inboxes of a service. A final commit can be in any of them. Safe for concurrent use.</summary>
internal sealed class InboxSet(IServiceProvider services)
{
    private readonly IInbox[] _inboxes = [.. services.GetServices<IInbox>()];

    public bool IsEmpty => _inboxes.Length == 0;

    /// <inheritdoc cref="IInbox.FindAsync"/>
    public async Task<InboxEntry?> FindAsync(string id, CancellationToken cancellationToken)
    {
        foreach (var inbox in _inboxes)
        {
            var entry = await inbox.FindAsync(new InboxKey(id), cancellationToken).ConfigureAwait(false);
            if (entry is not null)
            {
                return entry;
            }
        }

        return null;
    }

    /// <summary>Refuses all later commits of a step. Returns the result of an earlier one; null if there is none.</summary>
    public async Task<string?> CloseAsync(string id)
    {
        foreach (var inbox in _inboxes)
        {
            var entry = await inbox.CloseAsync(new InboxKey(id)).ConfigureAwait(false);
            if (entry.Result is not null)
            {
                return entry.Result;
            }
        }

        return null;
    }

    /// <inheritdoc cref="IInbox.ThrowIfOutageAsync"/>
    public async Task ThrowIfOutageAsync(Exception failure, CancellationToken cancellationToken)
    {
        foreach (var inbox in _inboxes)
        {
            await inbox.ThrowIfOutageAsync(failure, cancellationToken).ConfigureAwait(false);
        }
    }
}
