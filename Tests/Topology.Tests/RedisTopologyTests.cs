using System.Text.RegularExpressions;
using System.Net;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;

namespace AspireRedis.Topology.Tests;

public sealed class RedisTopologyTests
{
    private const string SentinelOnServers =
        "+multi +slaveof +ping +exec +subscribe +config|rewrite +role +publish +info +client|setname +client|kill +script|kill";

    private const string SentinelOnSentinels = "+ping +publish +client|setname +sentinel|is-master-down-by-addr";

    private static readonly RedisTopologyOptions s_full = new() { Replicas = 1, Sentinels = 2, LockNodes = 1 };

    [Fact]
    public void Nodes_have_names_roles_and_consecutive_ports()
    {
        var topology = RedisTopology.Create(s_full, 7000);

        Assert.Equal(
            [
                new("redis-1", RedisRole.Primary, "127.0.0.1", 7000),
                new("redis-2", RedisRole.Replica, "127.0.0.1", 7001),
                new("sentinel-1", RedisRole.Sentinel, "127.0.0.1", 7002),
                new("sentinel-2", RedisRole.Sentinel, "127.0.0.1", 7003),
                new("lock-1", RedisRole.LockNode, "127.0.0.1", 7004),
            ],
            topology.Nodes);
        Assert.Equal([topology.Primary, .. topology.Replicas], topology.Servers);
        Assert.Equal("redis-2", topology.NodeAt(IPEndPoint.Parse("127.0.0.1:7001"))?.Name);
        Assert.Null(topology.NodeAt(IPEndPoint.Parse("127.0.0.2:7001")));
    }

    [Fact]
    public void Connection_strings_name_the_sentinels_or_the_servers()
    {
        Assert.Equal("127.0.0.1:7002,127.0.0.1:7003,serviceName=shop", RedisTopology.Create(s_full, 7000).ConnectionString);
        Assert.Equal("127.0.0.1:7000,127.0.0.1:7001", RedisTopology.Create(s_full with { Sentinels = 0 }, 7000).ConnectionString);

        var secret = RedisTopology.Create(s_full with { Password = "s3cret", Host = "::1", ServiceName = "x" }, 7000);
        Assert.Equal("[::1]:7002,[::1]:7003,serviceName=x,password=s3cret", secret.ConnectionString);
        Assert.Equal(["[::1]:7004,password=s3cret"], secret.LockNodeConnectionStrings);
    }

    [Fact]
    public void Primary_gets_the_expected_configuration() => Assert.Equal(
        """
        bind 127.0.0.1
        port 7000
        protected-mode no
        daemonize no
        dir /data
        save 3600 1
        appendonly yes
        appendfsync always
        repl-diskless-sync-delay 0
        replica-lazy-flush yes
        lazyfree-lazy-expire yes
        repl-backlog-size 64mb
        maxmemory 1gb
        replica-announce-ip 127.0.0.1
        replica-announce-port 7000

        """,
        TextOf("redis-1", s_full));

    [Fact]
    public void Replica_configuration_includes_the_password_and_custom_settings() => Assert.Equal(
        $"""
        bind * -::*
        port 7001
        protected-mode yes
        daemonize no
        dir "/my data"
        requirepass "p\"\\"
        user repl on #4e2770b74e8a0821e52f93d7bb0b0e19abf8bed83a1d0223842d8c4e45745e91 +psync +replconf +ping
        user sentinel on #0a2494fdcedcbb1c38888392a466f7b72d26939042ed6c86e69fca9898635ccd &* {SentinelOnServers}
        save 3600 1
        appendonly yes
        appendfsync always
        repl-diskless-sync-delay 0
        replica-lazy-flush yes
        lazyfree-lazy-expire yes
        repl-backlog-size 64mb
        maxmemory 1gb
        replica-announce-ip 127.0.0.1
        replica-announce-port 7001
        masteruser repl
        masterauth ca2c47071b72e378950398ab8748264c
        replicaof 127.0.0.1 7000
        maxmemory 100mb

        """,
        TextOf(
            "redis-2",
            s_full with { Password = "p\"\\", Bind = "* -::*", ServerSettings = ["maxmemory 100mb"],
                Persistence = RedisPersistence.AofAlways },
            "/my data"));

    [Fact]
    public void Each_service_user_gets_a_password_that_reveals_no_other_password()
    {
        var topology = RedisTopology.Create(
            s_full with { Password = "s3cret", ServiceUsers = [new("orders", "~order:* +get"), new("mails", "+ping")] }, 7000);
        var (orders, mails) = (PasswordOf("orders"), PasswordOf("mails"));

        Assert.Equal(32, orders.Length);
        Assert.NotEqual(orders, mails);
        Assert.All(topology.Nodes, node =>
        {
            var text = topology.ConfigurationText(node, "/data");
            Assert.DoesNotContain(orders, text, StringComparison.Ordinal);
            var rules = node.Role == RedisRole.Sentinel ? RedisUser.FollowingRules : "~order:* +get";
            Assert.Matches($"user orders on #[0-9a-f]{{64}} {Regex.Escape(rules)}\n", text);
        });
        Assert.Throws<ArgumentException>(() => topology.ConnectionStringAs("default"));

        string PasswordOf(string user)
        {
            var text = topology.ConnectionStringAs(user);
            var begin = $"127.0.0.1:7002,127.0.0.1:7003,serviceName=shop,user={user},password=";
            Assert.StartsWith(begin, text, StringComparison.Ordinal);
            return text[begin.Length..];
        }
    }

    [Fact]
    public void Sentinel_gets_the_expected_configuration() => Assert.Equal(
        $"""
        bind 127.0.0.1
        port 7002
        protected-mode yes
        daemonize no
        dir /data
        requirepass s3cret
        user sentinel on #ee548d2ec365792c86091427bdf2f9791f0ed213bf70c6e64362216a0efa37c7 &* {SentinelOnSentinels}
        sentinel resolve-hostnames no
        sentinel announce-hostnames no
        sentinel announce-ip 127.0.0.1
        sentinel announce-port 7002
        sentinel sentinel-user sentinel
        sentinel sentinel-pass 89582a2cfb25e4d31f3dd35de98ebee7
        sentinel monitor shop 127.0.0.1 7000 2
        sentinel down-after-milliseconds shop 2000
        sentinel failover-timeout shop 5000
        sentinel parallel-syncs shop 1
        sentinel auth-user shop sentinel
        sentinel auth-pass shop 89582a2cfb25e4d31f3dd35de98ebee7

        """,
        TextOf("sentinel-1", s_full with { Password = "s3cret" }));

    [Fact]
    public void Redlock_node_gets_the_expected_configuration() => Assert.Equal(
        """
        bind 127.0.0.1
        port 7004
        protected-mode no
        daemonize no
        dir /data
        save ""
        appendonly no
        maxmemory 10mb

        """,
        TextOf("lock-1", s_full with { Persistence = RedisPersistence.None, ServerSettings = ["maxmemory 10mb"] }));

    [Fact]
    public void Node_is_started_with_its_own_configuration_file_as_the_argument()
    {
        var topology = RedisTopology.Create(s_full, 7000);

        Assert.Equal(["/x/redis-1/redis.conf"], RedisTopology.Arguments(topology.Primary, "/x"));
        Assert.Equal(["/x/sentinel-1/sentinel.conf", "--sentinel"], RedisTopology.Arguments(topology.Sentinels[0], "/x"));
    }

    [Fact]
    public void Existing_configuration_file_is_kept_and_must_be_for_the_same_port()
    {
        using var directory = new TemporaryDirectory();
        var topology = RedisTopology.Create(s_full, 7000);
        topology.WriteConfiguration(directory.Path);
        var path = RedisTopology.ConfigurationPath(topology.Primary, directory.Path);
        File.AppendAllText(path, "replicaof 127.0.0.1 7001\n");

        topology.WriteConfiguration(directory.Path);

        Assert.EndsWith("replicaof 127.0.0.1 7001\n", File.ReadAllText(path), StringComparison.Ordinal);
        var error = Assert.Throws<InvalidOperationException>(() => RedisTopology.Create(s_full, 7001).WriteConfiguration(directory.Path));
        Assert.Contains(path, error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Users_are_updated_in_an_existing_configuration_file()
    {
        using var directory = new TemporaryDirectory();
        var options = s_full with { Password = "s3cret", ServiceUsers = [new("orders", "+get"), new("gone", "+get")] };
        var topology = RedisTopology.Create(options, 7000);
        topology.WriteConfiguration(directory.Path);
        var path = RedisTopology.ConfigurationPath(topology.Primary, directory.Path);
        File.AppendAllText(path, "replicaof 127.0.0.1 7001\n");

        RedisTopology.Create(options with { ServiceUsers = [new("orders", "+set")] }, 7000).WriteConfiguration(directory.Path);

        var lines = File.ReadAllLines(path);
        Assert.Contains("replicaof 127.0.0.1 7001", lines);
        Assert.EndsWith(" +set", Assert.Single(lines, l => l.StartsWith("user orders ", StringComparison.Ordinal)), StringComparison.Ordinal);
        Assert.DoesNotContain(lines, l => l.StartsWith("user gone ", StringComparison.Ordinal));
        Assert.Single(lines, l => l.StartsWith("user repl ", StringComparison.Ordinal));
    }

    [Fact]
    public void Nodes_can_have_individual_addresses_but_not_duplicate_ones()
    {
        var number = 0;
        var placed = new RedisTopology(s_full, (_, role) => new($"10.0.0.{++number}", role == RedisRole.Sentinel ? 26379 : 6379));

        Assert.Equal("10.0.0.3:26379,10.0.0.4:26379,serviceName=shop", placed.ConnectionString);
        Assert.Throws<ArgumentException>(() => new RedisTopology(s_full, (_, _) => new("127.0.0.1", 7000)));
        Assert.Throws<ArgumentException>(() => RedisTopology.Create(s_full, 65535));
        Assert.Throws<ArgumentException>(() => new RedisTopology(s_full, (_, _) => new("redis", 6379)));
    }

    private static string TextOf(string name, RedisTopologyOptions options, string dataDirectory = "/data")
    {
        var topology = RedisTopology.Create(options, 7000);
        return topology.ConfigurationText(topology.Nodes.Single(n => n.Name == name), dataDirectory);
    }
}
