using AspireRedis.Hosting;
using AspireRedis.LocalServers;

namespace AspireRedis.Topology.Tests;

public sealed class RedisTopologyOptionsTests
{
    public static TheoryData<string, RedisTopologyOptions> Unusable => new()
    {
        { "ServiceName", new() { ServiceName = "" } },
        { "ServiceName", new() { ServiceName = "my shop" } },
        { "Replicas", new() { Replicas = -1 } },
        { "Sentinels", new() { Sentinels = -1 } },
        { "LockNodes", new() { LockNodes = -1 } },
        { "Persistence", new() { Persistence = (RedisPersistence)9 } },
        { "Persistence", new() { Persistence = RedisPersistence.AofNoFsync, Replicas = 0 } },
        { "Persistence", new() { Persistence = RedisPersistence.AofNoFsync, Sentinels = 0 } },
        { "Persistence", new() { Persistence = RedisPersistence.AofNoFsync, LockNodes = 3 } },
        { "Persistence", new() { Persistence = RedisPersistence.AofNoFsync, Users = DeploymentUsers.OfRegion("a-secret-of-this-region") } },
        { "Password", new() { Password = "" } },
        { "ServiceUsers", new() { ServiceUsers = [new("a", "+get")] } },
        { "ServiceUsers", new() { Password = "x", ServiceUsers = [new("a b", "+get")] } },
        { "ServiceUsers", new() { Password = "x", ServiceUsers = [new("default", "+get")] } },
        { "ServiceUsers", new() { Password = "x", ServiceUsers = [new("a", "+get"), new("a", "+set")] } },
        { "ServiceUsers", new() { Password = "x", ServiceUsers = [new("a", "+get nopass")] } },
        { "ServiceUsers", new() { Password = "x", ServiceUsers = [new("a", "+get\nuser b")] } },
        { "Password", new() { Password = "a,b" } },
        { "Password", new() { Password = "a b" } },
        { "ServerSettings", new() { ServerSettings = [""] } },
    };

    [Theory]
    [MemberData(nameof(Unusable))]
    public void Error_names_the_invalid_topology_option(string option, RedisTopologyOptions options)
    {
        var error = Assert.Throws<ArgumentException>(() => RedisTopology.Create(options, 7000));

        Assert.Equal(option, error.ParamName);
        Assert.StartsWith(option, error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Default_and_boundary_values_are_accepted()
    {
        new RedisTopologyOptions().Validate();
        new RedisTopologyOptions { LockNodes = 5, Password = "p#\"\\" }.Validate();
        new RedisTopologyOptions { Replicas = 0, Sentinels = 0 }.Validate();
    }

    [Theory]
    [InlineData(1, 1)]
    [InlineData(2, 2)]
    [InlineData(3, 2)]
    [InlineData(4, 3)]
    [InlineData(5, 3)]
    public void Quorum_is_a_majority(int sentinels, int quorum)
    {
        Assert.Equal(quorum, new RedisTopologyOptions { Sentinels = sentinels }.Quorum);
    }
}
