using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code about partitions from docs/streams.md.</summary>
internal static partial class PartitionSnippets
{
    #region partitions
    // You cannot change the number later. If several topics use the same partitions, all events of an order are in the same slot.
    private static readonly StreamPartitions s_orders = new("orders", 16);

    public static StreamTopic<OrderPlaced> Topic { get; } =
        new StreamTopic<OrderPlaced>("events:order-placed", "order-placed", schemaVersion: 1, OrderJson.Default.OrderPlaced)
            .Partitioned(s_orders, order => order.OrderId);
    #endregion

    public static async Task AppendAsync(
        StreamProducer producer, DurableWriter writer, RedisScript script, OrderPlaced order, CancellationToken cancellationToken)
    {
        #region append-to-partition
        // Your own script changes the order and appends the event. TagOf puts both keys into the order's partition.
        using var append = producer.PrepareAppend(Topic, order);   // append.Stream is Topic.Partition(order.OrderId).Key
        await writer.EvaluateAsync(script, [$"order:{s_orders.TagOf(order.OrderId)}:{order.OrderId}", append.Stream], append.Fields,
            Durability.Replica, cancellationToken);
        #endregion
    }

    internal sealed record OrderPlaced(string OrderId);

    [JsonSerializable(typeof(OrderPlaced))]
    internal sealed partial class OrderJson : JsonSerializerContext;
}
