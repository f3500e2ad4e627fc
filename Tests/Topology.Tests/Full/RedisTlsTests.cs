using AspireRedis.Hosting;
using Xunit;

namespace AspireRedis.Topology.Tests.Full;

public sealed class RedisTlsTests
{
    private static readonly RedisTls s_tls = new("/etc/redis/redis.crt", "/etc/redis/redis.key", "/etc/redis/ca.crt");

    [Fact]
    public void No_node_listens_in_plain_text()
    {
        var topology = RedisTopology.Create(new() { LockNodes = 1, Tls = s_tls });

        Assert.All(topology.Nodes, node => Assert.Superset(new HashSet<string>
        {
            "port 0", $"tls-port {node.Port}", "tls-replication yes", "tls-auth-clients no", "tls-ca-cert-file /etc/redis/ca.crt",
        }, topology.ConfigurationText(node, "/data").Split('\n').ToHashSet()));
        Assert.EndsWith(",ssl=true,sslCaFile=/etc/redis/ca.crt", topology.ConnectionString, StringComparison.Ordinal);
    }

    [Fact]
    public void A_path_that_a_connection_string_cannot_carry_is_refused()
        => Assert.Equal("Tls", Assert.Throws<ArgumentException>(
            () => RedisTopology.Create(new() { Tls = s_tls with { CaFile = "/a,b" } })).ParamName);

    [Fact]
    public void The_directory_of_a_run_without_TLS_is_not_taken_for_one_with_it()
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
