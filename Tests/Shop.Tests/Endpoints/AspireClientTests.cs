using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.ServiceDefaults;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Shop.Tests.Endpoints;

/// <summary>Tests Aspire's own Redis client, as the shop's defaults configure it.</summary>
public sealed class AspireClientTests
{
    // Each node also listens on this address, which stands for the published port of a container.
    private const string Published = "127.0.0.2";
    private const string ClientName = "from-aspire";

    [Fact]
    public async Task Client_connects_only_to_published_addresses_before_and_after_a_failover()
    {
        Requires.Linux();
        await using var servers = await OwnServers.StartAsync(new RedisTopologyOptions { Bind = $"127.0.0.1 {Published}" });
        var nodes = servers.Redis.Topology.Nodes;
        var builder = TestHost.CreateWebBuilder(servers.ConnectionString, Environments.Development);
        builder.Configuration["REDIS_ENDPOINTMAP"] = string.Join(',', nodes.Select(node => $"{node.Address}={Published}:{node.Port}"));
        builder.Configuration["Aspire:StackExchange:Redis:ConfigurationOptions:ClientName"] = ClientName;
        builder.AddServiceDefaults();
        await using var app = builder.Build();
        var database = app.Services.GetRequiredService<IConnectionMultiplexer>().GetDatabase();

        await database.StringSetAsync("key", "before");
        Assert.Equal([Published], await ConnectedAddressesAsync(servers.Redis));

        servers.Server.Kill();
        await Eventually.TrueAsync(() => database.StringSetAsync("key", "after"), "the new primary accepts writes", TimeSpan.FromMinutes(1));
        Assert.Equal([Published], await ConnectedAddressesAsync(servers.Redis));
    }

    /// <summary>Returns the addresses at which the running servers and Sentinels have accepted connections from the client.</summary>
    private static async Task<HashSet<string>> ConnectedAddressesAsync(LocalRedis redis)
    {
        HashSet<string> addresses = [];
        foreach (var node in redis.Topology.Nodes.Where(node => redis[node].IsRunning))
        {
            var clients = (string)(await redis[node].ExecuteAsync(default, "CLIENT", "LIST"))!;
            var connections = Regex.Matches(clients, $@"laddr=([\d.]+):.* name={ClientName} ");
            addresses.UnionWith(connections.Select(connection => connection.Groups[1].Value));
        }

        return addresses;
    }
}
