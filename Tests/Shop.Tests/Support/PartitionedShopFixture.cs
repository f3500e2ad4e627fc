using AspireRedis.Shop.Tests.Topologies;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>A shop with partitions on a Sentinel deployment.</summary>
public sealed class PartitionedShopFixture() : OwnShopFixture(() => ShopSystem.StartAsync(null, PartitionedShopCases.Setting));
