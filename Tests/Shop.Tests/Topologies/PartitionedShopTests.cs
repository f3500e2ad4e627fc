namespace AspireRedis.Shop.Tests.Topologies;

/// <summary>Runs the partition tests on a Sentinel deployment. <c>ClusterShopTests</c> runs them on a cluster.</summary>
[Trait("Speed", "Long")]
public sealed class PartitionedShopTests(PartitionedShopFixture fixture)
    : PartitionedShopCases(fixture.Shop), IClassFixture<PartitionedShopFixture>;
