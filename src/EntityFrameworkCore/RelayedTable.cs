using System.Data.Common;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.EntityFrameworkCore;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Refuses to save events in a table that the relay of an outbox does not read. Safe for concurrent use.</summary>
internal sealed class RelayedTable(Outbox outbox)
{
    private static readonly string[] s_serverKeys = ["Host", "Server", "Data Source", "DataSource", "Filename", "Port"];

    private volatile Table? _accepted;

    /// <summary>Compares a context's table with that of a new context without a request. A known table needs no wait.</summary>
    /// <exception cref="InvalidOperationException">The tables differ.</exception>
    public async Task CheckAsync(DbContext database)
    {
        var written = Table.Of(database);
        if (written == _accepted)
        {
            return;
        }

        // The relay has none of the caller's ambient data, such as its tenant.
        var location = written.Describe();
        var relayed = await Background.Start(() => outbox.UseAsync(LocateAsync, CancellationToken.None)).ConfigureAwait(false);
        if (relayed != location)
        {
            throw Misuse.Create(
                $"Nothing was saved. {database.GetType().Name} would save events in {location}, but the relay of the outbox "
                + $"'{outbox.Name}' reads {relayed}. A database or schema for each tenant is not supported.");
        }

        _accepted = written;

        async Task<string> LocateAsync(DbContext ofRelay, CancellationToken token)
        {
            if (Table.Of(ofRelay).Describe() != location)
            {
                // An interceptor may choose the database only when the connection opens.
                await ofRelay.Database.OpenConnectionAsync(token).ConfigureAwait(false);
            }

            return Table.Of(ofRelay).Describe();
        }
    }

    private sealed record Table(string ConnectionString, string Database, string? Name)
    {
        public static Table Of(DbContext database)
        {
            var connection = database.Database.GetDbConnection();
            var name = database.Set<OutboxEvent>().EntityType.GetSchemaQualifiedTableName();
            return new Table(connection.ConnectionString, connection.Database, name);
        }

        /// <summary>Returns the location of the table, without credentials.</summary>
        public string Describe()
        {
            var settings = new DbConnectionStringBuilder { ConnectionString = ConnectionString };
            var server = string.Join(':', s_serverKeys.Where(settings.ContainsKey).Select(key => settings[key]));
            var hasSearchPath = settings.TryGetValue("Search Path", out var schema) || settings.TryGetValue("SearchPath", out schema);
            return hasSearchPath ? $"{Database}.{Name} (search path {schema}) at {server}" : $"{Database}.{Name} at {server}";
        }
    }
}
