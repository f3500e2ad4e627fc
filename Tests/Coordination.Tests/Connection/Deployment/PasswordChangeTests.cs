using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Connection.Deployment;

/// <summary>Tests a password change while services run. The servers close all connections that used the old password.</summary>
public sealed class PasswordChangeTests
{
    private const string User = "service";

    // Without this password for the default user, a rejected client would continue as that user.
    private const string OtherPassword = "other";

    [Fact]
    public async Task Password_error_is_ignored_only_for_a_Sentinel_that_needs_no_password()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 1 });
        var options = RedisConnectionString.Parse(own.ConnectionString);
        (options.User, options.Password) = (User, "unknown");
        var topology = own.Redis.Topology;

        Assert.Null(await NodeLink.DiagnoseAsync(options, topology.Sentinels[0].Address.EndPoint, CancellationToken.None));
        var rejection = await NodeLink.DiagnoseAsync(options, topology.Primary.Address.EndPoint, CancellationToken.None);
        Assert.StartsWith("WRONGPASS", rejection?.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Sentinel_deployment_picks_up_a_changed_password_from_its_options()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 1, Password = OtherPassword });
        var nodes = own.Redis.Topology.Nodes.Select(n => own.Redis[n]).ToList();
        var options = RedisConnectionString.Parse(own.ConnectionString);
        (options.User, options.Password) = (User, "old");
        await SetPasswordAsync(nodes, "old");
        await using var deployment = await RedisDeployment.ConnectAsync(options);
        await deployment.RunAsync("key", database => database.PingAsync(), repeatable: true);

        options.Password = "new";
        await SetPasswordAsync(nodes, "new");

        await deployment.RunAsync("key", database => database.PingAsync(), repeatable: true);
        await (await deployment.Primaries[0].OpenDedicatedAsync("test", TimeSpan.Zero, TimeSpan.Zero, default)).DisposeAsync();
        var follower = deployment.Primaries[0].Follower!;
        // The follower can learn of this change only through a connection with the new password.
        await nodes[^1].ExecuteAsync(default, "SENTINEL", "SET", own.Redis.Topology.Options.ServiceName, "quorum", "2");
        await Eventually.TrueAsync(() => follower.HasQuorum() == false, "the Sentinel reports that it has no quorum");
    }

    [Fact]
    public async Task Cluster_picks_up_a_changed_password_from_its_options()
    {
        await using var cluster = await LocalCluster.StartAsync(
            Topology.RedisClusterTopology.Create(new() { ReplicasPerPrimary = 0, Password = OtherPassword }));
        var nodes = cluster.Topology.Nodes.Select(n => cluster[n]).ToList();
        var options = RedisConnectionString.Parse(cluster.Topology.ConnectionString);
        (options.User, options.Password) = (User, "old");
        await SetPasswordAsync(nodes, "old");
        await using var deployment = await RedisDeployment.ConnectAsync(options);
        await deployment.Connected;

        options.Password = "new";
        await SetPasswordAsync(nodes, "new");

        foreach (var shard in deployment.Primaries)
        {
            await shard.RunAsync(key: null, database => database.PingAsync(), repeatable: true);
            await Eventually.HoldsAsync(() => shard.InfoAsync("server", default), "the node responds to its monitor");
        }
    }

    [Fact]
    public async Task Host_picks_up_a_changed_password_from_its_configuration()
    {
        await using var own = await OwnServers.StartAsync(RedlockNodes.Of(1) with { Password = OtherPassword });
        var (server, node) = (own.Redis[own.Redis.Topology.Primary], own.Redis[own.Redis.Topology.LockNodes[0]]);
        await SetPasswordAsync([server, node], "old");
        var builder = TestHost.CreateBuilder();
        Configure("old");
        builder.AddRedisCoordination().NamedAfterHost();
        builder.Services.AddRedlock(configure: options => options.MinUptime = TimeSpan.Zero);
        using var host = await TestHost.BuildAndStartAsync(builder);
        var locks = host.Services.GetRequiredKeyedService<ILeaseProvider>("locks");
        await (await locks.AcquireAsync("first")).DisposeAsync();

        Configure("new");
        ((IConfigurationRoot)builder.Configuration).Reload();
        await SetPasswordAsync([server, node], "new");

        await (await host.Services.GetRequiredService<ILeaseProvider>().AcquireAsync("second")).DisposeAsync();
        await Eventually.HoldsAsync(async () => await (await locks.AcquireAsync("second")).DisposeAsync(), "the lock node votes");
        await host.StopAsync();

        void Configure(string password)
        {
            foreach (var (name, process) in new[] { ("redis", server), ("locks", node) })
            {
                builder.Configuration[$"ConnectionStrings:{name}"] =
                    $"{own.Redis.Topology.ConnectionStringOf(process.Node)},user={User},password={password}";
            }
        }
    }

    private static async Task SetPasswordAsync(IEnumerable<RedisProcess> nodes, string password)
    {
        foreach (var node in nodes)
        {
            await node.ExecuteAsync(default, "ACL", "SETUSER", User, "reset", "on", $">{password}", "~*", "&*", "+@all");
            await node.ExecuteAsync(default, "CLIENT", "KILL", "USER", User);
        }
    }
}
