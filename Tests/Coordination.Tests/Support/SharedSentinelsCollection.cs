using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>A Sentinel deployment shared by several test classes. Tests must not kill its nodes.</summary>
[CollectionDefinition(Name)]
public sealed class SharedSentinelsCollection : ICollectionFixture<SentinelFixture>
{
    public const string Name = "shared Sentinels";
}
