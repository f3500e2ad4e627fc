using System.Data.Common;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Infrastructure;
using Microsoft.EntityFrameworkCore.Storage;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Finds the tables in which PostgreSQL's row-level security can hide rows from the relay.</summary>
internal static class RowSecurity
{
    private const string MissingDatabase = "3D000";

    private static readonly Type[] s_entities = [typeof(OutboxEvent), typeof(OutboxLock), typeof(InboxMark)];

    /// <summary>Returns a finding for each such table. A table that does not exist yet has none.</summary>
    public static async Task<IEnumerable<Finding>> ExamineAsync(Outbox outbox, CancellationToken cancellationToken)
    {
        // The relay has none of the caller's ambient data, such as its tenant.
        var tables = await Background.Start(() => outbox.UseAsync(FindTablesAsync, cancellationToken)).ConfigureAwait(false);
        return tables.Select(Describe);

        Finding Describe(string table)
        {
            var text = $"Row-level security can hide rows of {table} from the relay of the outbox '{outbox.Name}', which has no tenant.";
            return new Finding(FindingSeverity.Warning, "Hidden rows", $"row-security:{outbox.Name}:{table}", text)
            {
                Remedy = $"Turn it off for this table: ALTER TABLE {table} DISABLE ROW LEVEL SECURITY;",
            };
        }
    }

    /// <summary>Returns the findings as the differences that the release check refuses.</summary>
    public static async Task<IEnumerable<string>> FindProblemsAsync(Outbox outbox, CancellationToken cancellationToken)
    {
        var findings = await ExamineAsync(outbox, cancellationToken).ConfigureAwait(false);
        return findings.Select(finding => finding.ToString());
    }

    private static async Task<List<string>> FindTablesAsync(DbContext database, CancellationToken token)
    {
        if (!database.IsPostgreSql())
        {
            return [];
        }

        try
        {
            // This bypasses the execution strategy, whose retries would delay the start while the database is down.
            await database.GetService<IRelationalConnection>().OpenAsync(token, errorsExpected: true).ConfigureAwait(false);
        }
        catch (DbException e) when (e.SqlState == MissingDatabase)
        {
            return [];
        }

        try
        {
            return await QueryTablesAsync(database, token).ConfigureAwait(false);
        }
        finally
        {
            // A pooled context remembers a missing close, and would then hold a connection throughout each later use.
            await database.Database.CloseConnectionAsync().ConfigureAwait(false);
        }
    }

    private static async Task<List<string>> QueryTablesAsync(DbContext database, CancellationToken token)
    {
        var sql = database.GetService<ISqlGenerationHelper>();
        var tables = s_entities.Select(database.Model.FindEntityType)
            .Select(entity => sql.DelimitIdentifier(entity!.GetTableName()!, entity!.GetSchema()))
            .ToArray();
        return await database.Database
            .SqlQuery<string>($"""SELECT name AS "Value" FROM unnest({tables}) AS name WHERE row_security_active(to_regclass(name)::oid)""")
            .ToListAsync(token)
            .ConfigureAwait(false);
    }
}
