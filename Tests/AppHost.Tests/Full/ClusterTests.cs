using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;
using Xunit;

namespace AspireRedis.AppHost.Tests.Full;

/// <summary>Tests Redis Cluster resources and their dashboard commands.</summary>
public sealed class ClusterTests
{
    [Fact]
    public void Cluster_nodes_match_the_options_and_the_connection_string_selects_cluster_mode()
    {
        var builder = OwnModel.Create("executable");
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
        Assert.Equal("Primaries", Assert.Throws<ArgumentException>(() => resource.WithPrimaries(2)).ParamName);
        Assert.Equal("ReplicasPerPrimary", Assert.Throws<ArgumentException>(() => resource.WithReplicas(-1)).ParamName);
        Assert.Equal("NodeTimeout", Assert.Throws<ArgumentException>(() => resource.WithNodeTimeout(TimeSpan.FromMilliseconds(10))).ParamName);
        Assert.Equal(9, cluster.Nodes.Count);
    }
}
