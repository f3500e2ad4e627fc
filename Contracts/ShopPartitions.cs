using System.Globalization;
using AspireRedis.Coordination;

namespace AspireRedis.Contracts;

/// <summary>
/// Divides the shop's keys into partitions. The order ID determines the partition of an order, its events and its emails. The SKU
/// determines the partition of a product, its lease, its reservations and their deadlines. If there is only one partition, key names do not
/// contain a partition.
/// </summary>
/// <remarks>
/// All services must use the same number of partitions. The number cannot change while there is data. This class is immutable.
/// </remarks>
public sealed class ShopPartitions
{
    /// <summary>The configuration key for the number of partitions.</summary>
    public const string Setting = "Orders:Partitions";

    /// <summary>
    /// The maximum number of partitions. Event IDs and cursors contain a position for each partition, and must fit into a request header.
    /// </summary>
    public const int MaxCount = 128;

    /// <summary>Initializes a new instance.</summary>
    /// <param name="count">The number of partitions.</param>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="count"/> is less than 1 or greater than <see
    /// cref="MaxCount"/>.</exception>
    public ShopPartitions(int count)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, MaxCount);
        Orders = new StreamPartitions("orders", count);
        Products = new StreamPartitions("products", count);
        OrderPlaced = Topics.OrderPlaced.Partitioned(Orders, placed => placed.OrderId);
        PaymentResult = Topics.PaymentResult.Partitioned(Orders, result => result.OrderId);
        Email = Topics.Email.Partitioned(Orders, mail => mail.OrderId);
    }

    /// <summary>Gets the number of partitions.</summary>
    public int Count => Orders.Count;

    /// <summary>Gets the partitions for orders.</summary>
    public StreamPartitions Orders { get; }

    /// <summary>Gets the partitions for products.</summary>
    public StreamPartitions Products { get; }

    /// <inheritdoc cref="Topics.OrderPlaced"/>
    public StreamTopic<OrderPlaced> OrderPlaced { get; }

    /// <inheritdoc cref="Topics.PaymentResult"/>
    public StreamTopic<PaymentResult> PaymentResult { get; }

    /// <inheritdoc cref="Topics.Email"/>
    public StreamTopic<EmailRequested> Email { get; }

    /// <summary>Gets the keys of the streams that every order uses.</summary>
    public IEnumerable<string> Streams => [.. OrderPlaced.AllPartitions.Select(p => p.Key), .. Email.AllPartitions.Select(p => p.Key)];

    /// <summary>Returns the key of an order's hash.</summary>
    /// <param name="orderId">The ID of the order.</param>
    public string OrderHashOf(string orderId) => KeyOf("order", Orders, orderId);

    /// <summary>
    /// Returns the name of the lease that protects a product's stock. Inventory.Api acquires the lease, and Orders.Api shows its holder.
    /// The lease and the product are in the same hash slot.
    /// </summary>
    /// <param name="sku">The SKU of the product.</param>
    public string StockLeaseOf(string sku)
        // Uses a slash, because after a colon, a SKU could be confused with a key suffix such as ":queue".
        => Count == 1 ? $"inventory_lock:{{{sku}}}" : $"inventory_lock:{Products.TagOf(sku)}/{sku}";

    /// <summary>Parses the configured number of partitions.</summary>
    /// <param name="setting">The value of <see cref="Setting"/>. Null or empty means one partition.</param>
    /// <exception cref="InvalidOperationException">The value is not a number from 1 to <see cref="MaxCount"/>.</exception>
    public static ShopPartitions Parse(string? setting)
        => string.IsNullOrWhiteSpace(setting) ? new ShopPartitions(1)
            : int.TryParse(setting, NumberStyles.None, CultureInfo.InvariantCulture, out var count)
                && count is >= 1 and <= MaxCount ? new ShopPartitions(count)
            : throw new InvalidOperationException($"{Setting} is '{setting}'; it must be a number from 1 to {MaxCount}.");

    /// <summary>Returns the name of a key that exists once per partition.</summary>
    /// <param name="name">The key name if there is only one partition.</param>
    /// <param name="partitions">The partitions for orders or products.</param>
    /// <param name="number">The number of the partition.</param>
    public static string KeyIn(string name, StreamPartitions partitions, int number)
    {
        ArgumentNullException.ThrowIfNull(partitions);
        return partitions.Count == 1 ? name : $"{name}:{partitions.TagOf(number)}";
    }

    /// <summary>
    /// Returns the key name for a single item, such as an order. The name is <c>KIND:{ID}</c> if there is only one partition; otherwise,
    /// <c>KIND:{NAME:3}:ID</c>.
    /// </summary>
    /// <param name="kind">The kind of the item, such as <c>order</c>.</param>
    /// <param name="partitions">The partitions for orders or products.</param>
    /// <param name="id">The ID of the item.</param>
    public static string KeyOf(string kind, StreamPartitions partitions, string id)
    {
        ArgumentNullException.ThrowIfNull(partitions);
        return partitions.Count == 1 ? $"{kind}:{{{id}}}" : $"{kind}:{partitions.TagOf(id)}:{id}";
    }
}
