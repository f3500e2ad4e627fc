using System.Data;
using System.Data.Common;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Queue;
using Microsoft.EntityFrameworkCore;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Finds, closes and commits the entries of the inbox in the database of an outbox. Safe for concurrent use.</summary>
internal sealed class Inbox(Outbox outbox) : IInbox
{
    private const int MaxTriesToClose = 3;

    // The closed row of a request must outlast the attempts that were running when it was written.
    private static readonly TimeSpan s_closedPeriod = TimeSpan.FromHours(1);

    public string Name => outbox.Name;

    public Type ContextType => outbox.ContextType;

    public bool Owns(object database) => PendingEvents.Find(database as DbContext)?.Outbox == outbox;

    public async Task<InboxEntry?> FindAsync(InboxKey key, CancellationToken cancellationToken)
    {
        // The endpoint has not run yet. Its context must not be created before a filter has chosen the tenant.
        var mayHoldConnection = ObservedWork.Current is { } work && work.HoldsConnection(ContextType);
        var holder = mayHoldConnection ? FindHolder(key) : null;
        return await UseAsync(holder, (database, token) => ReadAsync(database, key, token), cancellationToken).ConfigureAwait(false);
    }

    public Task<InboxEntry> CloseAsync(InboxKey key)
    {
        var holder = FindHolder(key);
        return UseAsync(holder, CloseInAsync, CancellationToken.None);

        async Task<InboxEntry> CloseInAsync(DbContext database, CancellationToken token)
        {
            if (database == holder)
            {
                await AbandonWorkAsync(database).ConfigureAwait(false);
            }

            return await CloseRowAsync(database, key, token).ConfigureAwait(false);
        }
    }

    public async Task<InboxEntry> CommitAsync(InboxCommit commit, CancellationToken cancellationToken)
    {
        var database = (DbContext)commit.Database;
        if (commit.Key.RetentionPeriod is not null)
        {
            // A repeated request looks for its response through another context, which must see the same table.
            await outbox.Table.CheckAsync(database).ConfigureAwait(false);
        }

        var row = await new SqlCommit(database, commit).RunAsync(cancellationToken).ConfigureAwait(false);
        return InboxRows.Read(commit.Key, row, outbox.Now);
    }

    // Drivers do not tell an outage from other errors reliably, so this tries to read the inbox.
    public Task ThrowIfOutageAsync(Exception failure, CancellationToken cancellationToken)
        => IsDatabaseError(failure) ? FindAsync(new InboxKey(""), cancellationToken) : Task.CompletedTask;

    private static bool IsDatabaseError(Exception? e) => e is DbException || (e is not null && IsDatabaseError(e.InnerException));

    /// <summary>Drops the transaction and the changes that an endpoint has left behind, as the end of its scope would.</summary>
    private static async Task AbandonWorkAsync(DbContext database)
    {
        if (database.Database.CurrentTransaction is { } transaction)
        {
            await transaction.DisposeAsync().ConfigureAwait(false);
        }

        PendingEvents.Of(database).DiscardChanges();
    }

    /// <summary>Inserts a row, or replaces the one that has the given commit id.</summary>
    /// <exception cref="DbUpdateException">Another attempt has written the row first.</exception>
    private static async Task WriteAsync(DbContext database, InboxMark mark, Guid? replaced, CancellationToken token)
    {
        if (replaced is null)
        {
            await InsertAsync(database, mark, token).ConfigureAwait(false);
            return;
        }

        var count = await database.AllRows<InboxMark>()
            .Where(row => row.Id == mark.Id && row.CommitId == replaced)
            .ExecuteUpdateAsync(
                set => set
                    .SetProperty(row => row.CommitId, mark.CommitId)
                    .SetProperty(row => row.HandledAt, mark.HandledAt)
                    .SetProperty(row => row.Result, mark.Result),
                token)
            .ConfigureAwait(false);
        if (count == 0)
        {
            throw new DbUpdateConcurrencyException("Another attempt of the request has changed its row.");
        }
    }

    private static async Task InsertAsync(DbContext database, InboxMark mark, CancellationToken token)
    {
        try
        {
            database.Add(mark);
            await database.SaveChangesAsync(token).ConfigureAwait(false);
        }
        finally
        {
            database.ChangeTracker.Clear();
        }
    }

    /// <summary>Returns the context of a request if it holds a connection; otherwise, null.</summary>
    private DbContext? FindHolder(InboxKey key)
    {
        if (key.Scope?.GetRequiredService(ContextType) is not DbContext database)
        {
            return null;
        }

        try
        {
            return database.Database.GetDbConnection().State == ConnectionState.Open ? database : null;
        }
        catch (ObjectDisposedException)
        {
            // The endpoint has disposed its context, which has released the connection.
            return null;
        }
    }

    /// <summary>Runs work with the context that holds a connection, or else with a new one.</summary>
    private async Task<T> UseAsync<T>(DbContext? holder, Func<DbContext, CancellationToken, Task<T>> work, CancellationToken token)
    {
        try
        {
            var working = holder is null ? outbox.UseAsync(work, token) : outbox.BorrowAsync(holder, work, token);
            return await working.ConfigureAwait(false);
        }
        catch (Exception e) when (!token.IsCancellationRequested)
        {
            throw new InboxUnavailableException(Name, e);
        }
    }

    private async Task<InboxEntry?> ReadAsync(DbContext database, InboxKey key, CancellationToken token)
    {
        var row = await database.FindMarkAsync(InboxRows.IdOf(key), token).ConfigureAwait(false);
        return row is null ? null : InboxRows.Read(key, row, outbox.Now);
    }

    private async Task<InboxEntry> CloseRowAsync(DbContext database, InboxKey key, CancellationToken token)
    {
        // A later attempt of a request may replace a closed row, so each closing gives it a new commit id. A step stays closed.
        var mayReopen = key.RetentionPeriod is not null;
        var closedKey = mayReopen ? key with { RetentionPeriod = s_closedPeriod } : key;
        for (var tries = 1; ; tries++)
        {
            var entry = await ReadAsync(database, key, token).ConfigureAwait(false);
            if (entry is not null && (entry.Result is not null || !mayReopen))
            {
                return entry;
            }

            var closed = InboxRows.Create(closedKey, Guid.NewGuid(), result: null, outbox.Now);
            try
            {
                await WriteAsync(database, closed, entry?.CommitId, token).ConfigureAwait(false);
                return InboxRows.Read(key, closed, outbox.Now);
            }
            catch (DbUpdateException) when (tries < MaxTriesToClose)
            {
                // If a commit with this key is under way, the write waits for it, and then fails.
            }
        }
    }
}
