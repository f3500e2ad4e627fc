using System.Text.Json;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Queue;
using Microsoft.EntityFrameworkCore;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Stores idempotent requests as rows of the inboxes. Safe for concurrent use.</summary>
/// <remarks>
/// The <see cref="InboxMark.HandledAt"/> of such a row is the time when it expires. So no cleanup deletes it early,
/// whatever its release and its <see cref="OutboxOptions.InboxRetentionPeriod"/>.
/// </remarks>
internal sealed class RequestInbox(IEnumerable<IOutbox> outboxes) : IRequestInbox
{
    /// <summary>The beginning of the <see cref="InboxMark.Result"/> of each request. It is a stored format.</summary>
    /// <remarks>
    /// <see cref="Inbox.DeleteResultsAsync"/> reads each old result as that of a step, also in 0.3.0, and deletes it unless the
    /// saga under its key needs it. Every Redis user may read this key, and it never exists.
    /// </remarks>
    public const string ResultPrefix = """{"key":"redis:no-saga",""";

    private const int MaxTriesToClose = 3;

    // A closed row must outlast the attempts that were running when it was written.
    private static readonly TimeSpan s_closedPeriod = TimeSpan.FromHours(1);

    private readonly Outbox[] _outboxes = [.. outboxes.OfType<Outbox>()];

    public async Task<List<RequestEntry>> FindAsync(string id, CancellationToken cancellationToken)
    {
        var rowId = InboxMark.IdOf(id);
        List<RequestEntry> entries = [];
        foreach (var outbox in _outboxes)
        {
            var finding = new Inbox(outbox).UseAsync((database, token) => database.FindMarkAsync(rowId, token), cancellationToken);
            if (await finding.ConfigureAwait(false) is { } mark)
            {
                entries.Add(Decode(mark, outbox));
            }
        }

        return entries;
    }

    public async Task<RequestEntry?> CloseAsync(string id)
    {
        var rowId = InboxMark.IdOf(id);
        foreach (var outbox in _outboxes)
        {
            var closing = new Inbox(outbox).UseAsync((database, token) => CloseAsync(outbox, database, rowId, token), default);
            if (await closing.ConfigureAwait(false) is { } committed)
            {
                return committed;
            }
        }

        return null;
    }

    public async Task<RequestEntry> CommitAsync(RequestCommit commit, CancellationToken cancellationToken)
    {
        if (commit.Database is not DbContext database)
        {
            throw new ArgumentException($"CommitAsync needs a DbContext, but got a {commit.Database.GetType().Name}.");
        }

        var outbox = PendingEvents.Of(database).Outbox;
        await outbox.Table.CheckAsync(database).ConfigureAwait(false);
        var sql = new SqlCommit(database, InboxMark.IdOf(commit.Id), commit.Level, lost: CancellationToken.None)
        {
            CommitId = commit.CommitId,
            RetentionPeriod = commit.RetentionPeriod,
            Replaced = commit.Replaced,
        };
        var mark = await sql.RunAsync(ChangeAsync, cancellationToken).ConfigureAwait(false);
        return Decode(mark, outbox);

        async Task<string?> ChangeAsync()
        {
            await commit.ChangeAsync().ConfigureAwait(false);

            // The response may contain values that the database generates.
            await sql.SaveAsync(cancellationToken).ConfigureAwait(false);
            return Encode(await commit.EncodeAsync().ConfigureAwait(false));
        }
    }

    private static string Encode(string? request) => $$"""{{ResultPrefix}}"request":{{request ?? "null"}}}""";

    private static RequestEntry Decode(InboxMark mark, Outbox outbox)
    {
        using var result = JsonDocument.Parse(mark.Result!);
        var request = result.RootElement.GetProperty("request");
        var text = request.ValueKind == JsonValueKind.Null ? null : request.GetRawText();
        return new RequestEntry(mark.CommitId, text, TimeSpan.FromMilliseconds(mark.HandledAt - outbox.Now));
    }

    private static async Task<RequestEntry?> CloseAsync(Outbox outbox, DbContext database, Guid id, CancellationToken token)
    {
        for (var tries = 1; ; tries++)
        {
            var mark = await database.FindMarkAsync(id, token).ConfigureAwait(false);
            var entry = mark is null ? null : Decode(mark, outbox);
            if (entry is { HasResponse: true })
            {
                return entry;
            }

            var expiresAt = outbox.Now + (long)s_closedPeriod.TotalMilliseconds;
            var closed = new InboxMark { Id = id, CommitId = Guid.NewGuid(), HandledAt = expiresAt, Result = Encode(request: null) };
            try
            {
                await WriteAsync(database, closed, mark?.CommitId, token).ConfigureAwait(false);
                return null;
            }
            catch (DbUpdateException) when (tries < MaxTriesToClose)
            {
                // If a commit with this id is under way, the write waits for it, and then fails.
                database.ChangeTracker.Clear();
            }
        }
    }

    /// <summary>Inserts a row, or replaces the one that has the given commit id.</summary>
    /// <exception cref="DbUpdateException">Another attempt has written the row first.</exception>
    private static async Task WriteAsync(DbContext database, InboxMark mark, Guid? replaced, CancellationToken token)
    {
        if (replaced is null)
        {
            database.Add(mark);
            await database.SaveChangesAsync(token).ConfigureAwait(false);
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
}
