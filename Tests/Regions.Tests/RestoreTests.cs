using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Regions.Tests;

/// <summary>Tests restoring a backup. The backup drill in <c>Tests/Chaos</c> does the same with the whole shop.</summary>
public sealed class RestoreTests
{
    private const string Inside = "192.0.2.1";

    [Fact]
    public async Task A_primary_is_verified_by_its_own_address_wherever_it_is_reached()
    {
        using var directory = new TemporaryDirectory();
        var tls = TestRunTls.Authority.Write(directory.Path, ["127.0.0.1"]);
        var starting = OwnServers.StartAsync();
        await using var empty = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 0, Tls = tls });
        await using var backup = await starting;
        TestRunTls.Authority.Write(directory.Path, [Inside]);
        await empty.Server.ExecuteAsync(default, "CONFIG", "SET", "tls-cert-file", tls.CertificateFile, "tls-key-file", tls.KeyFile);
        await using var loaded = await ConnectionMultiplexer.ConnectAsync(RedisConnectionString.Parse($"{backup.ConnectionString},allowAdmin=true"));
        await loaded.GetDatabase().StringSetAsync("key", "value");
        await using var region = Servers("a", $",sslCaFile={tls.CaFile}", $"{Inside}:6379={empty.Redis.Topology.Primary.Address}");
        await using var other = Servers("b");

        var result = await new RegionRestore(region, other, NullLogger.Instance).RunAsync(new("a", 1), loaded, null, default);

        Assert.Equal(("a", 1), (result.Region, result.Keys));
        Assert.Equal("value", await region.Servers[0].ExecuteAsync(default, "GET", "key"));
    }

    private static RegionServers Servers(string name, string tls = "", string map = "")
    {
        var region = new RegionDefinition
        {
            Name = name, ConnectionString = $"127.0.0.1:1,serviceName={name}{tls}", Servers = map == "" ? "127.0.0.1:1" : $"{Inside}:6379",
            EndpointMap = map,
        };
        region.Validate();
        return new(region, fromOutside: false, TimeSpan.FromSeconds(5));
    }
}
