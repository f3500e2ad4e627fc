using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Coordination.Tests.Connection.Nodes;

/// <summary>Starts a client in a process in which each look-up of the name <c>redis.test</c> is slow.</summary>
public sealed class SlowNameServerTests
{
    private const string Resolver = """
        #define _GNU_SOURCE
        #include <dlfcn.h>
        #include <netdb.h>
        #include <stdlib.h>
        #include <string.h>
        #include <unistd.h>
        int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
            __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
            if (name && !strcmp(name, "redis.test")) { usleep(1000 * atoi(getenv("LOOK_UP_MS"))); name = "127.0.0.1"; }
            return real(name, service, hints, found);
        }
        """;

    [ProgramFact(RequiredProgram.CCompiler)]
    public async Task Client_connects_to_a_server_whose_look_up_takes_five_seconds()
    {
        await using var servers = await OwnServers.StartAsync();
        await AcquireLeaseAsync(servers.ConnectionString, lookUpMilliseconds: 5000);
    }

    [ProgramFact(RequiredProgram.CCompiler)]
    public async Task Client_connects_to_Sentinels_whose_look_up_takes_five_seconds()
    {
        await using var servers = await OwnServers.StartAsync(new());
        await AcquireLeaseAsync(servers.ConnectionString, lookUpMilliseconds: 5000);
    }

    [ProgramFact(RequiredProgram.CCompiler)]
    public async Task Client_connects_to_a_cluster_whose_look_up_takes_two_seconds()
    {
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(ClusterFixture.QuickOptions));
        await AcquireLeaseAsync(cluster.ConnectionString, lookUpMilliseconds: 2000);
    }

    private static async Task AcquireLeaseAsync(string connectionString, int lookUpMilliseconds)
    {
        Requires.Linux();
        using var directory = new TemporaryDirectory();
        var source = Path.Combine(directory.Path, "resolver.c");
        var library = Path.Combine(directory.Path, "resolver.so");
        await File.WriteAllTextAsync(source, Resolver);
        await using var compiler = ServiceProcess.Start("gcc", ["-shared", "-fPIC", "-o", library, source]);
        Assert.True(await compiler.WaitForExitAsync() == 0, compiler.Output);

        var byName = connectionString.Replace("127.0.0.1", "redis.test", StringComparison.Ordinal) + ",connectTimeout=15000";
        if (RedisConnectionString.Parse(connectionString).Ssl)
        {
            byName += ",sslHost=127.0.0.1";
        }

        var environment = new Dictionary<string, string?> { ["LD_PRELOAD"] = library, ["LOOK_UP_MS"] = $"{lookUpMilliseconds}" };
        await using var client = ServiceProcess.StartDotNet(BuiltProject.Path("Tests/Puppet"), environment, ["lease", byName, "slow", "10000"]);

        await client.WaitForOutputAsync("holding");
    }
}
