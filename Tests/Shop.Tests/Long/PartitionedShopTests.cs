namespace AspireRedis.Shop.Tests.Long;

/// <summary>Runs the partition tests on a Sentinel deployment. <c>ClusterShopTests</c> runs them on a cluster.</summary>
public sealed class PartitionedShopTests(PartitionedShopFixture fixture)
    : PartitionedShopCases(fixture.Shop), IClassFixture<PartitionedShopFixture>;
