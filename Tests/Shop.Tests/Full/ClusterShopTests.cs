namespace AspireRedis.Shop.Tests.Full;

/// <summary>Runs the partition tests on a cluster.</summary>
public sealed class ClusterShopTests(ClusterShopFixture fixture) : PartitionedShopCases(fixture.Shop), IClassFixture<ClusterShopFixture>;
