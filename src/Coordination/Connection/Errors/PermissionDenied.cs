using System.Text.RegularExpressions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>Explains which permission a Redis user lacks. When Redis refuses a script, its own error does not name the command.</summary>
internal static partial class PermissionDenied
{
    private const string SeeDocs = "See docs/security.md.";

    public static bool Is(Exception exception) => exception is RedisServerException { Kind: RedisErrorKind.NoPermission }
        // Permission errors inside a script have no error code. Redis 7.0 uses the first text; later versions and Valkey use the second.
        || exception.HasCode("ERR The user executing the script can't") || exception.HasCode("ERR ACL failure in script:");

    /// <summary>
    /// Returns an exception that names the script and its first key and, if the user lacks a permission, the commands that the script
    /// calls.
    /// Returns null if the server did not reject the script.
    /// </summary>
    public static RedisServerException? Explain(Exception exception, string script, string text, string? key)
        => Is(exception) ? new RedisServerException(RedisErrorKind.NoPermission, CommandFlags.None,
            $"NOPERM for the script '{script}', which calls {string.Join(' ', CommandsOf(text))}: {exception.Message} {SeeDocs}")
            : exception is RedisServerException { Kind: var kind } && RedisFailure.Of(exception) == RedisFailureKind.Final
            ? new RedisServerException(kind, CommandFlags.None, $"{exception.Message} (script '{script}', first key '{key}')") : null;

    /// <summary>
    /// Returns an exception that names the permissions for a subscription; null if the original exception has another cause.
    /// </summary>
    /// <param name="exception">The original exception.</param>
    /// <param name="pattern">The pattern that matches the channels to which the user needs access.</param>
    public static RedisServerException? Explain(Exception exception, string pattern)
        => Is(exception) ? new RedisServerException(RedisErrorKind.NoPermission, CommandFlags.None,
            $"NOPERM: to wait for a lease, the user needs access to the channels {pattern} and the command SUBSCRIBE "
            + $"(ACL SETUSER NAME &{pattern} +subscribe +unsubscribe): {exception.Message} {SeeDocs}") : null;

    private static IEnumerable<string> CommandsOf(string script)
        => Calls().Matches(script)
            .Select(m => m.Groups[1].Value is "XINFO" or "XGROUP" ? $"{m.Groups[1].Value}|{m.Groups[2].Value}" : m.Groups[1].Value)
            .Distinct().Order(StringComparer.Ordinal);

    [GeneratedRegex(@"redis\.p?call\(\s*'([A-Z]+)'(?:,\s*'([A-Z]+)')?")]
    private static partial Regex Calls();
}
