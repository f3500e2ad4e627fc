using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>A cluster shared by several test classes. Tests must not kill its nodes or move its slots.</summary>
[CollectionDefinition(Name)]
public sealed class SharedClusterCollection : ICollectionFixture<ClusterFixture>
{
    public const string Name = "shared cluster";
}
