using AspireRedis.Hosting;
using AspireRedis.LocalServers;

namespace AspireRedis.Topology.Tests;

public sealed class RedisTlsTests
{
    private static readonly RedisTls s_tls = new("/etc/redis/redis.crt", "/etc/redis/redis.key", "/etc/redis/ca.crt");

    [Fact]
    public void No_node_listens_without_TLS()
    {
        var topology = RedisTopology.Create(new() { LockNodes = 1, Tls = s_tls });

        Assert.All(topology.Nodes, node => Assert.Superset(new HashSet<string>
        {
            "port 0", $"tls-port {node.Port}", "tls-replication yes", "tls-auth-clients no", "tls-ca-cert-file /etc/redis/ca.crt",
        }, topology.ConfigurationText(node, "/data").Split('\n').ToHashSet()));
        Assert.EndsWith(",ssl=true,sslCaFile=/etc/redis/ca.crt", topology.ConnectionString, StringComparison.Ordinal);
    }

    [Fact]
    public void Certificate_path_that_is_invalid_in_a_connection_string_is_rejected()
        => Assert.Equal("Tls", Assert.Throws<ArgumentException>(
            () => RedisTopology.Create(new() { Tls = s_tls with { CaFile = "/a,b" } })).ParamName);

    [Fact]
    public void Data_directory_created_without_TLS_cannot_be_reused_with_TLS()
    {
        var directory = Directory.CreateTempSubdirectory("aspire-redis-").FullName;
        var alone = new RedisTopologyOptions { Replicas = 0, Sentinels = 0 };
        RedisTopology.Create(alone, 7000).WriteConfiguration(directory);

        var refused = Assert.Throws<InvalidOperationException>(
            () => RedisTopology.Create(alone with { Tls = s_tls }, 7000).WriteConfiguration(directory));

        Assert.Contains("its TLS setting has changed", refused.Message, StringComparison.Ordinal);
        Directory.Delete(directory, recursive: true);
    }
}
