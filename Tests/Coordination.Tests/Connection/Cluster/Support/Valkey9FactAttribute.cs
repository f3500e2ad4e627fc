using System.Diagnostics;
using System.Globalization;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Marks a test that needs Valkey 9 or newer. It is skipped unless <c>REDIS_SERVER</c> names such a server.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class Valkey9FactAttribute : FactAttribute
{
    public Valkey9FactAttribute()
    {
        using var server = Process.Start(new ProcessStartInfo(Environment.GetEnvironmentVariable("REDIS_SERVER") ?? "redis-server", "--version")
        {
            RedirectStandardOutput = true,
        })!;
        Skip = server.StandardOutput.ReadToEnd().Split("Valkey server v=") is [_, var version]
            && int.Parse(version.Split('.')[0], CultureInfo.InvariantCulture) >= 9 ? null : "Set REDIS_SERVER to Valkey 9 or newer.";
    }
}
