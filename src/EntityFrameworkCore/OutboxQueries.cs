using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>The queries for the tables of the outbox and the inbox.</summary>
internal static class OutboxQueries
{
    /// <summary>Returns all rows of a table. Every query starts here, so that no query filter can hide a row.</summary>
    public static IQueryable<T> AllRows<T>(this DbContext database)
        where T : class
        => database.Set<T>().IgnoreQueryFilters().IgnoreAutoIncludes().AsNoTracking();

    /// <summary>Returns the rows that have never failed, unless an earlier row with their key has.</summary>
    public static IQueryable<OutboxEvent> NewRows(this DbContext database, string outbox)
    {
        var rows = database.AllRows<OutboxEvent>().Where(row => row.Outbox == outbox);
        return rows
            .Where(row => row.RetryAt == null)
            .Where(row => row.KeyHash == null || !rows.Any(failed => failed.KeyHash == (row.KeyHash ?? 0) && failed.RetryAt >= 0));
    }

    /// <summary>Returns the failed rows whose retry is due. A failed row is always the first row with its key.</summary>
    public static IQueryable<OutboxEvent> DueRetries(this DbContext database, string outbox, long now)
        => database.AllRows<OutboxEvent>().Where(row => row.Outbox == outbox && row.RetryAt <= now);

    /// <summary>Returns the given rows, if they still exist.</summary>
    public static IQueryable<OutboxEvent> StoredRows(this DbContext database, IEnumerable<OutboxEvent> rows)
    {
        var ids = rows.Select(row => row.Id).ToList();

        // After a restore or a failover, the database can give the same ids to newer events.
        var latest = rows.Max(row => row.EnqueuedAt);
        return database.AllRows<OutboxEvent>().Where(row => ids.Contains(row.Id) && row.EnqueuedAt <= latest);
    }

    public static bool IsPostgreSql(this DbContext database) => database.Database.ProviderName == "Npgsql.EntityFrameworkCore.PostgreSQL";

    public static Task<InboxMark?> FindMarkAsync(this DbContext database, Guid id, CancellationToken cancellationToken)
        => database.AllRows<InboxMark>().SingleOrDefaultAsync(mark => mark.Id == id, cancellationToken);
}
