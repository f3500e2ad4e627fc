using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Regions.Tests.Full;

/// <summary>Tests restoring a backup. The backup drill in <c>Tests/Chaos</c> does the same with the whole shop.</summary>
public sealed class RestoreTests
{
    private const string Inside = "192.0.2.1";

    [Fact]
    public async Task Restore_validates_the_TLS_certificate_against_the_real_address_of_the_primary()
    {
        using var directory = new TemporaryDirectory();
        var tls = TestRunTls.Authority.Write(directory.Path, ["127.0.0.1"]);
        var starting = OwnServers.StartAsync();
        await using var empty = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 0, Tls = tls });
        await using var backup = await starting;
        TestRunTls.Authority.Write(directory.Path, [Inside]);
        await empty.Server.ExecuteAsync(default, "CONFIG", "SET", "tls-cert-file", tls.CertificateFile, "tls-key-file", tls.KeyFile);
        await using var loaded = backup.Server.Node.Address.Link(null, backup.Redis.Topology.Tls);
        await loaded.ExecuteAsync(default, "SET", "key", "value");
        await using var region = Servers("a", $",sslCaFile={tls.CaFile}", $"{Inside}:6379={empty.Redis.Topology.Primary.Address}");
        await using var other = Servers("b");

        var result = await new RegionRestore(region, other, NullLogger.Instance).RunAsync(new("a", 1), loaded, null, default);

        Assert.Equal(("a", 1), (result.Region, result.Keys));
        Assert.Equal("value", await region.Servers[0].ExecuteAsync(default, "GET", "key"));
    }

    [Fact]
    public async Task Restore_copies_binary_and_large_values_expiry_times_functions_and_all_databases()
    {
        const string Binary = "\0\r\n\u00ff";
        const long Expiry = 4_102_444_800_000;
        await using var empty = await OwnServers.StartAsync();
        await using var backup = await OwnServers.StartAsync();
        var (tls, address) = (empty.Redis.Topology.Tls, empty.Server.Node.Address);
        await using var loaded = backup.Server.Node.Address.Link(null, tls, Eventually.DefaultBound);
        // Without compression, the large value exceeds what a restore writes before it waits for the replicas.
        await loaded.PipelineAsync(default,
        [
            ["CONFIG", "SET", "rdbcompression", "no"], ["SETRANGE", "large", 17 << 20, "x"], ["SET", Binary, Binary, "PXAT", Expiry],
            ["FUNCTION", "LOAD", "#!lua name=own\nredis.register_function('one', function() return 1 end)"],
            ["SELECT", 3], .. Enumerable.Range(0, 1200).Select(i => new object[] { "SET", i, i }),
        ]);
        await using var region = Servers("a", tls?.Suffix ?? "", $"{Inside}:6379={address}");
        await using var other = Servers("b");

        var result = await new RegionRestore(region, other, NullLogger.Instance).RunAsync(new("a", 1), loaded, null, default);

        Assert.Equal(1202, result.Keys);
        Assert.Equal([(17L << 20) + 1, Binary, Expiry, 1L, "OK", 1200L], await region.Servers[0].PipelineAsync(default,
            ["STRLEN", "large"], ["GET", Binary], ["PEXPIRETIME", Binary], ["FCALL", "one", 0], ["SELECT", 3], ["DBSIZE"]));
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
