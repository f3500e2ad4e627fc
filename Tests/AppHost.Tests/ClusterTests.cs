using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Testing;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests Redis Cluster resources and their dashboard commands.</summary>
public sealed class ClusterTests
{
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(4);

    // One key for each of the three shards.
    private static readonly RedisKey[] s_keys = ["b", "c", "a"];

    [Fact]
    public void Cluster_nodes_match_the_options_and_the_connection_string_selects_cluster_mode()
    {
        var builder = OwnModel.Create(RedisMode.ForModel);
        var cluster = builder.AddRedisCluster("data").WithReplicas(2).WithPassword(builder.AddParameter("secret", "s3cret", secret: true)).Resource;

        Assert.Equal(
            ["data-shard-1-1", "data-shard-2-1", "data-shard-3-1", "data-shard-1-2", "data-shard-1-3", "data-shard-2-2", "data-shard-2-3",
                "data-shard-3-2", "data-shard-3-3"],
            cluster.Nodes.Select(n => n.Name));
        Assert.All(cluster.Nodes, node => Assert.Empty(node.Annotations.OfType<WaitAnnotation>()));
        Assert.Equal(
            string.Join(',', cluster.Nodes.Select(n => $"{{{n.Name}.bindings.tcp.host}}:{{{n.Name}.bindings.tcp.port}}"))
            + ",topology=cluster,password={secret.value}",
            cluster.ConnectionStringExpression.ValueExpression);
        var resource = builder.CreateResourceBuilder(cluster);
        Assert.Equal("Primaries", Assert.Throws<ArgumentException>(() => resource.WithCluster(o => o with { Primaries = 2 })).ParamName);
        Assert.Equal("ReplicasPerPrimary", Assert.Throws<ArgumentException>(() => resource.WithReplicas(-1)).ParamName);
        Assert.Equal(9, cluster.Nodes.Count);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public Task Cluster_of_local_processes_supports_failover_and_switchover() => AssertOperableAsync(RedisMode.Executable);

    internal static async Task AssertOperableAsync(string mode)
    {
        using var bound = new CancellationTokenSource(s_bound);
        var builder = OwnModel.Create(mode);
        var cluster = builder.AddRedisCluster("redis").WithCluster(o => o with { NodeTimeout = TimeSpan.FromSeconds(1) })
            .WithPassword(builder.AddParameter("password", "s3cret", secret: true)).Resource;
        await using var app = builder.Build();
        await app.StartAsync(bound.Token);
        await app.ResourceNotifications.WaitForResourceHealthyAsync("redis", WaitBehavior.WaitOnResourceUnavailable, bound.Token);
        var text = (await app.GetConnectionStringAsync("redis", bound.Token))!;
        Assert.EndsWith(",topology=cluster,password=s3cret", text, StringComparison.Ordinal);
        var options = ConfigurationOptions.Parse(text.Replace(",topology=cluster", "", StringComparison.Ordinal));
        if (mode == "container")
        {
            EndpointMap.Parse((await cluster.GetConnectionProperty("EndpointMap").GetValueAsync(bound.Token))!).ApplyTo(options);
        }
        await using var deployment = await RedisDeployment.ConnectAsync(options);
        await WriteAsync("before");
        await ShownAsync("redis-shard-1-1", s => Property(s, "redis.slots") is "0-5460" && s.ResourceType == "Redis primary");
        await ShownAsync("redis", s => Property(s, "redis.slots") is "16384 of 16384" && s.Urls.Length == 3);

        Assert.Equal("redis-shard-1-1 was killed; it was the primary.", await CommandAsync("crash-primary", ("shard", "1")));
        await WriteAsync("after");
        await ShownAsync("redis", s => Property(s, "redis.shard-1") is "redis-shard-1-2, 0-5460");
        await app.ResourceCommands.ExecuteCommandAsync("redis-shard-1-1", "start", bound.Token);
        await ShownAsync("redis-shard-1-1", s => s.ResourceType == "Redis replica" && Property(s, "redis.link") is "up");
        await StartedAppHost.CompleteAsync(cluster);

        Assert.StartsWith("redis-shard-2-2 is now the primary", await CommandAsync("switchover", ("shard", "2")), StringComparison.Ordinal);
        await ShownAsync("redis", s => Property(s, "redis.shard-2") is "redis-shard-2-2, 5461-10921");
        await WriteAsync("switched");
        Assert.False((await ExecuteAsync("switchover", ("shard", "4"))).Success);
        await app.StopAsync(bound.Token);

        // Writes to all shards, because each key belongs to a different one.
        async Task WriteAsync(string value)
        {
            foreach (var key in s_keys)
            {
                await Eventually.TrueAsync(
                    async () => await deployment.RunAsync(key, database => database.StringSetAsync(key, value), repeatable: true),
                    $"{key} is written", TimeSpan.FromMinutes(1), bound.Token);
            }
        }

        Task<ExecuteCommandResult> ExecuteAsync(string command, params (string Name, string Value)[] arguments)
            => app.ResourceCommands.ExecuteCommandAsync("redis", command, new InteractionInputCollection(
                [.. arguments.Select(a => new InteractionInput { Name = a.Name, InputType = InputType.Number, Value = a.Value })]),
                bound.Token);

        async Task<string?> CommandAsync(string command, params (string Name, string Value)[] arguments)
        {
            var result = await ExecuteAsync(command, arguments);
            Assert.True(result.Success, $"{command}: {result.Message}");
            return result.Message;
        }

        Task ShownAsync(string resource, Func<CustomResourceSnapshot, bool> wanted)
            => app.ResourceNotifications.WaitForResourceAsync(resource, e => wanted(e.Snapshot), bound.Token);

        static string? Property(CustomResourceSnapshot snapshot, string name) => StartedAppHost.Property(snapshot, name);
    }
}
