using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Deletes the expired rows of an inbox, and the leftover locks of its outbox. Only the relay runs it.</summary>
internal sealed class InboxCleaner(Outbox outbox)
{
    private const int MaxDeletedRows = 5000;
    private const int MaxSearchedRows = 50_000;
    private const int MaxCheckedResults = 500;

    // A request can commit a row that has already expired, for example if the clock of its instance is behind.
    private const long OverlapMilliseconds = 300_000;

    // No expired request remains before this time. A new relay cannot know when the last one stopped, so it searches all rows once.
    private long _searchedUntil;

    public async Task CleanAsync(CancellationToken stopping)
    {
        var now = outbox.Now;
        var limit = now - (long)outbox.Options.InboxRetentionPeriod.TotalMilliseconds;
        await DeleteAllAsync<InboxMark>(OldMarks, stopping).ConfigureAwait(false);
        await DeleteAllAsync<OutboxLock>(locks => locks.OrderBy(row => row.Id), stopping).ConfigureAwait(false);
        await DeleteRequestsAsync(now, stopping).ConfigureAwait(false);
        await DeleteResultsAsync(limit, stopping).ConfigureAwait(false);

        IQueryable<InboxMark> OldMarks(IQueryable<InboxMark> marks)
            => marks.Where(mark => mark.HandledAt < limit && mark.Result == null).OrderBy(mark => mark.HandledAt);
    }

    /// <summary>Deletes the expired requests. It searches the inbox in sections, so that no statement reads a large table.</summary>
    private async Task DeleteRequestsAsync(long now, CancellationToken stopping)
    {
        while (_searchedUntil <= now)
        {
            var start = _searchedUntil;
            var end = await FindEndOfSectionAsync(start, now, stopping).ConfigureAwait(false);
            await DeleteAllAsync<InboxMark>(Requests, stopping).ConfigureAwait(false);
            _searchedUntil = end + 1;

            IQueryable<InboxMark> Requests(IQueryable<InboxMark> marks) => marks
                .Where(mark => mark.HandledAt >= start && mark.HandledAt <= end && mark.Result!.StartsWith(InboxRows.RequestPrefix))
                .OrderBy(mark => mark.HandledAt);
        }

        _searchedUntil = now - OverlapMilliseconds;
    }

    private async Task<long> FindEndOfSectionAsync(long start, long now, CancellationToken stopping)
    {
        var end = await outbox.UseAsync(FindAsync, stopping).ConfigureAwait(false);
        return end ?? now;

        Task<long?> FindAsync(DbContext database, CancellationToken token) => database.AllRows<InboxMark>()
            .Where(mark => mark.HandledAt >= start && mark.HandledAt <= now)
            .OrderBy(mark => mark.HandledAt)
            .Select(mark => (long?)mark.HandledAt)
            .Skip(MaxSearchedRows)
            .FirstOrDefaultAsync(token);
    }

    /// <summary>Deletes the results of steps that are older than a time. A result stays until Redis has it too.</summary>
    private async Task DeleteResultsAsync(long limit, CancellationToken stopping)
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

    private async Task<int> RenewAndDeleteAsync(DbContext database, List<Guid> needed, List<Guid> obsolete, CancellationToken token)
    {
        var now = outbox.Now;
        var rows = database.AllRows<InboxMark>();
        await rows.Where(mark => needed.Contains(mark.Id))
            .ExecuteUpdateAsync(set => set.SetProperty(mark => mark.HandledAt, now), token)
            .ConfigureAwait(false);
        return await rows.Where(mark => obsolete.Contains(mark.Id)).ExecuteDeleteAsync(token).ConfigureAwait(false);
    }

    private async Task DeleteAllAsync<T>(Func<IQueryable<T>, IQueryable<T>> select, CancellationToken stopping)
        where T : class
    {
        int deleted;
        do
        {
            deleted = await outbox.UseAsync(DeleteSomeAsync, stopping).ConfigureAwait(false);
        }
        while (deleted == MaxDeletedRows);

        Task<int> DeleteSomeAsync(DbContext database, CancellationToken token)
            => select(database.AllRows<T>()).Take(MaxDeletedRows).ExecuteDeleteAsync(token);
    }
}
