using System.Data.Common;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Queue;
using Microsoft.EntityFrameworkCore;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Reads and cleans the inbox table in the database of an outbox.</summary>
internal sealed class Inbox(Outbox outbox) : IInbox
{
    private const int MaxCheckedResults = 500;

    public async Task<InboxEntry?> FindAsync(string id, CancellationToken cancellationToken)
    {
        var mark = await UseAsync((database, token) => database.FindMarkAsync(InboxMark.IdOf(id), token), cancellationToken)
            .ConfigureAwait(false);
        return mark is null ? null : new InboxEntry(mark.Result);
    }

    public Task<InboxEntry> CloseAsync(string id) => UseAsync(async (database, token) =>
    {
        var closed = new InboxMark { Id = InboxMark.IdOf(id), HandledAt = outbox.Now };
        if (await database.FindMarkAsync(closed.Id, token).ConfigureAwait(false) is { } earlier)
        {
            return new InboxEntry(earlier.Result);
        }

        // If a commit with this id is under way, the insert waits for it, and then fails. The caller tries again.
        database.Add(closed);
        await database.SaveChangesAsync(token).ConfigureAwait(false);
        return new InboxEntry(Result: null);
    }, CancellationToken.None);

    // Drivers do not tell an outage from other errors reliably, so this tries to read the inbox.
    public Task ThrowIfOutageAsync(Exception failure, CancellationToken cancellationToken)
        => IsDatabaseError(failure) ? FindAsync(id: "", cancellationToken) : Task.CompletedTask;

    /// <summary>Deletes the results of steps that are older than a time. A result stays until Redis has it too.</summary>
    public async Task DeleteResultsAsync(long limit, CancellationToken stopping)
    {
        List<InboxMark> marks;
        do
        {
            marks = await outbox.UseAsync(ReadOldestAsync, stopping).ConfigureAwait(false);
            var checks = marks.Select(mark => StepCommit.IsNeededAsync(mark.Result!, outbox.Store.Storage, stopping));
            var isNeeded = await Task.WhenAll(checks).ConfigureAwait(false);
            var ids = marks.Zip(isNeeded).ToLookup(pair => pair.Second, pair => pair.First.Id);
            if (marks.Count > 0)
            {
                await outbox.UseAsync((database, token) => RenewAndDeleteAsync(database, [.. ids[true]], [.. ids[false]], token), stopping)
                    .ConfigureAwait(false);
            }
        }
        while (marks.Count == MaxCheckedResults);

        Task<List<InboxMark>> ReadOldestAsync(DbContext database, CancellationToken token) => database.AllRows<InboxMark>()
            .Where(mark => mark.HandledAt < limit && mark.Result != null)
            .OrderBy(mark => mark.HandledAt)
            .Take(MaxCheckedResults)
            .ToListAsync(token);
    }

    /// <summary>Runs work with a new context.</summary>
    /// <exception cref="InboxUnavailableException">The work has failed.</exception>
    public async Task<T> UseAsync<T>(Func<DbContext, CancellationToken, Task<T>> work, CancellationToken cancellationToken)
    {
        try
        {
            return await outbox.UseAsync(work, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested)
        {
            throw new InboxUnavailableException(outbox.Name, e);
        }
    }

    private static bool IsDatabaseError(Exception? e) => e is DbException || (e is not null && IsDatabaseError(e.InnerException));

    private async Task<int> RenewAndDeleteAsync(DbContext database, List<Guid> needed, List<Guid> obsolete, CancellationToken token)
    {
        var now = outbox.Now;
        var rows = database.AllRows<InboxMark>();
        await rows.Where(mark => needed.Contains(mark.Id))
            .ExecuteUpdateAsync(set => set.SetProperty(mark => mark.HandledAt, now), token)
            .ConfigureAwait(false);
        return await rows.Where(mark => obsolete.Contains(mark.Id)).ExecuteDeleteAsync(token).ConfigureAwait(false);
    }
}
