using AspireRedis.Coordination.Connection;

namespace AspireRedis.Regions;

/// <summary>
/// Reads commands from a server's replication backlog. Like a replica, this class requests the commands with <c>PSYNC</c>. See
/// https://redis.io/docs/latest/operate/oss_and_stack/management/replication/.
/// </summary>
internal static class ReplicationTail
{
    // These commands appear in the replication stream, but do not change data.
    private static readonly HashSet<string> s_commandsWithoutEffect =
        new(StringComparer.OrdinalIgnoreCase) { "PING", "REPLCONF", "PUBLISH" };

    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(30);

    /// <summary>Reads the commands between two offsets.</summary>
    /// <param name="server">The server.</param>
    /// <param name="id">The replication ID.</param>
    /// <param name="from">The offset of the first command.</param>
    /// <param name="through">The offset of the last byte.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <returns>The commands; null if the server's backlog no longer has them.</returns>
    public static async Task<IReadOnlyList<string[]>?> ReadAsync(
        NodeLink server,
        string id,
        long from,
        long through,
        CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(s_timeout);
        var connection = await server.OpenAsync(deadline.Token).ConfigureAwait(false);
        await using var connectionScope = connection.ConfigureAwait(false);
        try
        {
            await connection.WriteAsync(deadline.Token, ["PSYNC", id, from]).ConfigureAwait(false);
            var reply = await connection.ReadLineAsync(deadline.Token).ConfigureAwait(false);
            if (!reply.StartsWith("+CONTINUE", StringComparison.Ordinal))
            {
                return null;
            }

            var commands = new List<string[]>();
            var start = connection.Position;
            while (connection.Position - start < through - from + 1)
            {
                var command = await connection.ReadAsync(deadline.Token).ConfigureAwait(false);
                commands.Add([.. ((object?[])command!).Cast<string>()]);
            }

            return commands;
        }
        catch (OperationCanceledException e) when (!cancellationToken.IsCancellationRequested)
        {
            throw new TimeoutException(
                $"{server.Name} did not send its writes from offset {from} on within {s_timeout.TotalSeconds} s.", e);
        }
    }

    /// <summary>
    /// Returns only the commands with which an application has changed data, together with the necessary SELECT and MULTI commands. After
    /// the write permit has expired, deletions are omitted, because Redis itself deletes expired keys.
    /// </summary>
    /// <param name="commands">A part of the replication stream.</param>
    /// <param name="isPermitted">Whether the write permit is valid after the last command.</param>
    public static IReadOnlyList<string[]> Writes(IReadOnlyList<string[]> commands, bool isPermitted = true)
    {
        // If the permit changes, it may have been valid before. In doubt, a deletion counts as a write.
        isPermitted |= commands.Any(command => command is [_, WritePermit.Key, ..]);

        var writes = new List<string[]>();

        // The SELECT and MULTI commands that must precede the next write.
        var context = new List<string[]>();
        var isInTransaction = false;
        foreach (var command in commands)
        {
            if (IsOf(command, "SELECT") || IsOf(command, "MULTI"))
            {
                context.RemoveAll(o => IsOf(o, command[0]));
                context.Add(command);
            }
            else if (IsOf(command, "EXEC"))
            {
                // EXEC is necessary only if the application wrote something after MULTI.
                context.RemoveAll(static o => IsOf(o, "MULTI"));
                if (isInTransaction)
                {
                    writes.Add(command);
                }

                isInTransaction = false;
            }
            else if (command is [_, WritePermit.Key, ..])
            {
                isPermitted = !IsDeletion(command);
            }
            else if (!IsBookkeeping(command) && (isPermitted || !IsDeletion(command)))
            {
                isInTransaction |= context.Exists(static o => IsOf(o, "MULTI"));
                writes.AddRange(context);
                context.Clear();
                writes.Add(command);
            }
        }

        return writes;
    }

    /// <summary>
    /// Returns true if the command only deletes keys. Such a command may come from an application, or from a primary that deletes expired
    /// keys.
    /// </summary>
    public static bool IsDeletion(string[] command) => IsOf(command, "DEL") || IsOf(command, "UNLINK");

    private static bool IsBookkeeping(string[] command)
        => s_commandsWithoutEffect.Contains(command[0])
            || (command.Length > 1 && command[1].StartsWith($"{WritePermit.Key}:", StringComparison.Ordinal));

    private static bool IsOf(string[] command, string name)
        => command[0].Equals(name, StringComparison.OrdinalIgnoreCase);
}
