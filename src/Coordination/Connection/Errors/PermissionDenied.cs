using System.Text.RegularExpressions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Explains which permission a Redis user lacks. When Redis refuses a script, its own error does not name the command.
/// </summary>
internal static partial class PermissionDenied
{
    private const string SeeDocs = "See docs/guides/security.md.";

    public static bool Is(Exception exception)
    {
        if (exception is RedisServerException { Kind: RedisErrorKind.NoPermission })
        {
            return true;
        }

        // Permission errors inside a script have no error code. Redis 7.0 uses the first text; later versions and
        // Valkey use the second.
        return exception.HasCode("ERR The user executing the script can't")
            || exception.HasCode("ERR ACL failure in script:");
    }

    /// <summary>
    /// Returns an exception that names the script and its first key and, if the user lacks a permission, the commands
    /// that the script calls. Returns null if the server did not reject the script.
    /// </summary>
    public static RedisServerException? Explain(Exception exception, string script, string text, string? key)
    {
        if (Is(exception))
        {
            var commands = string.Join(' ', CommandsOf(text));
            return NoPermission(
                $"NOPERM for the script '{script}', which calls {commands}: {exception.Message} {SeeDocs}");
        }

        if (exception is RedisServerException rejection && RedisFailure.Of(exception) == RedisFailureKind.Final)
        {
            var message = $"{exception.Message} (script '{script}', first key '{key}')";
            return new RedisServerException(rejection.Kind, CommandFlags.None, message);
        }

        return null;
    }

    /// <summary>
    /// Returns an exception that names the permissions for a subscription; null if the original exception has another
    /// cause.
    /// </summary>
    /// <param name="exception">The original exception.</param>
    /// <param name="pattern">The pattern that matches the channels to which the user needs access.</param>
    public static RedisServerException? Explain(Exception exception, string pattern)
    {
        if (!Is(exception))
        {
            return null;
        }

        return NoPermission(
            $"NOPERM: to wait for a lease, the user needs access to the channels {pattern} and the command SUBSCRIBE "
            + $"(ACL SETUSER NAME &{pattern} +subscribe +unsubscribe): {exception.Message} {SeeDocs}");
    }

    private static RedisServerException NoPermission(string message)
        => new(RedisErrorKind.NoPermission, CommandFlags.None, message);

    private static IEnumerable<string> CommandsOf(string script)
        => Calls().Matches(script)
            .Select(CommandOf)
            .Distinct()
            .Order(StringComparer.Ordinal);

    private static string CommandOf(Match call)
    {
        var command = call.Groups[1].Value;
        return command is "XINFO" or "XGROUP" ? $"{command}|{call.Groups[2].Value}" : command;
    }

    [GeneratedRegex(@"redis\.p?call\(\s*'([A-Z]+)'(?:,\s*'([A-Z]+)')?")]
    private static partial Regex Calls();
}
