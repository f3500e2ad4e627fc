using System.Data.Common;
using System.Text.RegularExpressions;
using Microsoft.EntityFrameworkCore.Diagnostics;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Tells the commands that change data from those that only read, select a tenant or take a lock.</summary>
/// <remarks>It looks at the keywords alone, so it cannot see that a <c>SELECT</c> calls a function that writes.</remarks>
internal static partial class SqlStatements
{
    private const RegexOptions Options = RegexOptions.IgnoreCase | RegexOptions.CultureInvariant | RegexOptions.Singleline;

    /// <summary>Returns true if a command that is not part of <c>SaveChanges</c> may change data.</summary>
    public static bool MayChangeData(DbCommand command, CommandSource source) => source switch
    {
        CommandSource.ExecuteUpdate or CommandSource.ExecuteDelete => true,
        CommandSource.ExecuteSqlRaw or CommandSource.FromSqlQuery => MayChangeData(command.CommandText),
        _ => false,
    };

    public static bool MayChangeData(string sql)
    {
        var code = QuotedTextOrComment().Replace(sql, " ");
        var statements = code.Split(';', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
        return !Array.TrueForAll(statements, HarmlessStatement().IsMatch);
    }

    // These can contain a semicolon that does not end a statement.
    [GeneratedRegex("""\bE'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|(?<tag>\$(?:[A-Z_]\w*)?\$).*?\k<tag>|--[^\n]*|/\*.*?\*/""", Options)]
    private static partial Regex QuotedTextOrComment();

    [GeneratedRegex(@"^(?:SET|RESET|SELECT|PRAGMA|LOCK)\b|^WITH\b(?!.*\b(?:INSERT|UPDATE|DELETE|MERGE|REPLACE\s+INTO)\b)", Options)]
    private static partial Regex HarmlessStatement();
}
