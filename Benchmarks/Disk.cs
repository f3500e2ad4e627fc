using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Benchmarks;

/// <summary>The disk on which a suite runs its servers, including those of the peers.</summary>
/// <param name="Name">The value of the option <c>--disk</c>.</param>
/// <param name="Title">The heading of its column in a report.</param>
internal sealed record Disk(string Name, string Title)
{
    /// <summary>Gets the settings that we ship: two replicas, and <c>appendfsync always</c>.</summary>
    public static Disk Local { get; } = new("local", "this disk");

    /// <summary>Gets the same settings with 2 ms more for each sync, as on a network disk. It needs Linux and a C compiler.</summary>
    public static Disk Slow { get; } = new("slow", "slow disk");

    /// <summary>Gets one server that saves nothing, which shows the cost of the library itself.</summary>
    public static Disk None { get; } = new("none", "no disk");

    /// <summary>Gets the disk of the suite that is running.</summary>
    public static Disk Current { get; private set; } = Local;

    public RedisPersistence Persistence => this == None ? RedisPersistence.None : RedisPersistence.AofAlways;

    /// <summary>Gets a primary and its replicas. Sentinels take no part in a write, and some peers do not support them.</summary>
    public RedisTopologyOptions Servers => new() { Replicas = this == None ? 0 : 2, Sentinels = 0, Persistence = Persistence };

    /// <summary>Returns the builder of a host that also starts on a server that saves nothing.</summary>
    public static HostApplicationBuilder CreateHostBuilder()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.Configure<ServerHealthOptions>(health => health.RequireAppendOnlyFile = false);
        return builder;
    }

    public async Task<SuiteResult> RunAsync(ISuite suite, bool quick)
    {
        Current = this;
        if (this != Slow)
        {
            return await suite.RunAsync(quick);
        }

        // PostgreSQL may run as another user, who must be able to read this file.
        var library = Path.Combine(Path.GetTempPath(), $"slow-sync-{Guid.NewGuid():N}.so");
        await CompileAsync(library);
        Environment.SetEnvironmentVariable("LD_PRELOAD", library);
        try
        {
            return await suite.RunAsync(quick);
        }
        finally
        {
            Environment.SetEnvironmentVariable("LD_PRELOAD", null);
            File.Delete(library);
        }
    }

    private static async Task CompileAsync(string library)
    {
        var source = Path.Combine(Repository.Root, "Benchmarks", "slow-sync.c");
        await using var compiler = ServiceProcess.Start("cc", ["-shared", "-fPIC", "-o", library, source]);
        if (await compiler.WaitForExitAsync() != 0)
        {
            throw new InvalidOperationException($"Could not compile {source}:\n{compiler.Output}");
        }
    }
}
