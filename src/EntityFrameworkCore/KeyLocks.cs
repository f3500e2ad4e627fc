using System.Data.Common;
using System.Globalization;
using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.Infrastructure;
using Microsoft.EntityFrameworkCore.Metadata;
using Microsoft.EntityFrameworkCore.Storage;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Locks ordering keys and timer keys, so that events with one key get their ids in the order of their commits.</summary>
/// <remarks>
/// Inserting a key blocks other inserts of that key until the transaction ends, even if the key is removed again.
/// PostgreSQL's advisory locks would run out of memory in an import with many keys.
/// </remarks>
internal static class KeyLocks
{
    /// <summary>Returns a command that locks the rows' keys in the transaction of a save; null if they have no keys.</summary>
    public static DbCommand? CreateCommand(DbContext database, DbCommand save, List<OutboxEvent> rows, bool isSerializable)
    {
        // All writers lock in the same order, which prevents deadlocks.
        var keys = rows.Select(row => row.KeyHash).OfType<long>().Distinct().Order()
            .Select(key => key.ToString(CultureInfo.InvariantCulture))
            .ToList();
        if (keys.Count == 0)
        {
            return null;
        }

        var command = save.Connection!.CreateCommand();
        command.Transaction = save.Transaction;
        command.CommandTimeout = save.CommandTimeout;

        var sql = database.GetService<ISqlGenerationHelper>();
        var locks = database.Model.FindEntityType(typeof(OutboxLock))!;
        var table = sql.DelimitIdentifier(locks.GetTableName()!, locks.GetSchema());
        var id = ColumnOf(locks.GetProperty(nameof(OutboxLock.Id)));

        // An application may add columns to all tables, such as a tenant. They get the same values as in the event's row.
        var columns = id;
        var otherValues = "";
        foreach (var property in locks.GetProperties().Where(IsSetByApplication))
        {
            var name = sql.GenerateParameterName($"p{command.Parameters.Count}");
            var value = database.Entry(rows[0]).Property(property.Name).CurrentValue;
            command.Parameters.Add(property.GetRelationalTypeMapping().CreateParameter(command, name, value));
            columns += $", {ColumnOf(property)}";
            otherValues += $", {name}";
        }

        var values = string.Join(", ", keys.Select(key => $"({key}{otherValues})"));
        var insert = $"INSERT INTO {table} ({columns}) VALUES {values}";
        var remove = $"DELETE FROM {table} WHERE {id} IN ({string.Join(", ", keys)})";
        if (isSerializable && database.IsPostgreSql())
        {
            // DELETE reads the table, so PostgreSQL would abort concurrent transactions with other keys. An upsert does
            // not count as a read. It gives the rows random ids, and the relay deletes them later.
            var primaryKey = string.Join(", ", locks.FindPrimaryKey()!.Properties.Select(ColumnOf));
            remove = $"{insert} ON CONFLICT ({primaryKey}) DO UPDATE SET {id} = excluded.{id} # {Random.Shared.NextInt64()}";
        }

        command.CommandText = $"{insert}; {remove}";
        return command;

        string ColumnOf(IProperty property) => sql.DelimitIdentifier(property.GetColumnName());
    }

    private static bool IsSetByApplication(IProperty property)
        => property.IsShadowProperty()
            && (property.ValueGenerated == ValueGenerated.Never || property.GetValueGeneratorFactory() is not null);
}
