using StackExchange.Redis;
using StackExchange.Redis.Profiling;

namespace AspireRedis.Coordination;

/// <summary>
/// Records the commands that a callback sends, so that its span can list them. A connection can have only one profiler,
/// so this one replaces any profiler that the application has registered.
/// </summary>
internal static class CommandProfile
{
    private static readonly AsyncLocal<ProfilingSession?> s_current = new();

    /// <summary>Starts recording the commands that the calling method sends.</summary>
    public static ProfilingSession Begin(Func<IConnectionMultiplexer> connection)
    {
        var session = new ProfilingSession();
        try
        {
            connection().RegisterProfiler(static () => s_current.Value);
        }
        catch (RedisConnectionException)
        {
            // The connection has not been established yet. The command reports this error itself.
        }

        // Set this last. The call above may create the connection, which would capture the session and keep it in
        // memory.
        s_current.Value = session;
        return session;
    }
}
