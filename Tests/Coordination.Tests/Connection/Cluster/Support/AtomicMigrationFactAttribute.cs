using System.Diagnostics;
using System.Runtime.CompilerServices;
using AspireRedis.LocalServers;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Marks a test that moves whole slots at once. It is skipped unless the server is Redis 8.4, Valkey 9 or newer.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class AtomicMigrationFactAttribute : FactAttribute
{
    // For example, "Redis server v=8.8.0 sha=...".
    private static readonly string s_description = Requires.HasRedisServer ? DescribeServer() : "";

    public AtomicMigrationFactAttribute([CallerFilePath] string? file = null, [CallerLineNumber] int line = -1)
        : base(file, line)
    {
        if (!Requires.HasRedisServer)
        {
            // The test is skipped when it starts its first server.
            return;
        }

        var version = Version.Parse(s_description.Split("v=")[1].Split(' ', '-')[0]);
        var minVersion = IsValkey ? new Version(9, 0) : new Version(8, 4);
        if (version < minVersion)
        {
            Skip = "Set REDIS_SERVER to Redis 8.4, Valkey 9 or newer.";
        }
    }

    public static bool IsValkey => s_description.StartsWith("Valkey", StringComparison.Ordinal);

    private static string DescribeServer()
    {
        var program = Environment.GetEnvironmentVariable("REDIS_SERVER") ?? "redis-server";
        return Process.RunAndCaptureText(program, ["--version"]).StandardOutput;
    }
}
