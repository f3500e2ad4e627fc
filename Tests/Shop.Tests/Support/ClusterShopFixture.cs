using AspireRedis.Shop.Tests.Topologies;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>A shop on a Redis Cluster with three primaries, each with one replica.</summary>
public sealed class ClusterShopFixture() : OwnShopFixture(() => ShopSystem.StartOnClusterAsync(
    // The payments are delayed, because their scheduled events must be in the same slot as the order. The timeout is long enough for a
    // shard's only replica to restart.
    [
        PartitionedShopCases.Setting, new("Orders__PaymentDelay", "00:00:00.1"),
        new("Redis__DurableWriter__AcknowledgeTimeout", "00:00:10"),
    ]));
