using System.Diagnostics;
using System.Net;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;
using StackExchange.Redis.Profiling;

namespace AspireRedis.Coordination;

/// <summary>Creates the spans of scripts and commands.</summary>
internal static class CommandTracing
{
    private static readonly AsyncLocal<ProfilingSession?> s_current = new();

    /// <summary>Starts recording the commands that the calling method sends.</summary>
    /// <remarks>A connection can have only one profiler, so this replaces any that the application has registered.</remarks>
    public static ProfilingSession BeginProfile(RedisPrimary primary)
    {
        var session = new ProfilingSession();
        try
        {
            primary.Connection.RegisterProfiler(static () => s_current.Value);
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

    /// <summary>Runs a call in its own span, if the caller is traced.</summary>
    /// <param name="primary">The primary.</param>
    /// <param name="script">The name of the script; null for other commands.</param>
    /// <param name="runAsync">The call. Its argument is the span, or null if no span was started.</param>
    public static ValueTask<T> TraceAsync<T>(this RedisPrimary primary, string? script, Func<Activity?, ValueTask<T>> runAsync)
        => CommandSpan.IsWanted ? primary.RunInSpanAsync(script, runAsync) : runAsync(null);

    /// <summary>Adds the address of the node that ran the command.</summary>
    public static void SetServer(this Activity span, EndPoint? node)
    {
        if (node is IPEndPoint or DnsEndPoint)
        {
            var (address, port) = NodeAddress.HostAndPort(node);
            span.SetTag("server.address", address).SetTag("server.port", port);
        }
    }

    private static async ValueTask<T> RunInSpanAsync<T>(this RedisPrimary primary, string? script, Func<Activity?, ValueTask<T>> runAsync)
    {
        var span = script is null
            ? CommandSpan.Start("redis")
            : CommandSpan.StartScript(script);
        using var spanEnd = span.StopAtExit();
        var start = primary.Clock.GetTimestamp();
        try
        {
            return await runAsync(span).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            span.Fail(e);
            throw;
        }
        finally
        {
            // A durable write uses another connection, and has already tagged the span with that server's address.
            if (span is not null && span.GetTagItem("server.address") is null)
            {
                span.SetServer(primary.KnownEndPoint);
            }

            primary.Route?.RecordDelay(span ?? Activity.Current, start);
        }
    }
}
